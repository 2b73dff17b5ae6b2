package explain

// Obstacle says why a running job does not make way for a job within its guarantee.
type Obstacle uint8

// The obstacles.
const (
	NoObstacle Obstacle = iota
	WouldNotRestart
	NotSmaller
	NamesItsNodes
	MovedBefore
)
