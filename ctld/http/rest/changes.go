package rest

import (
	"context"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
)

// Pacing of /ui/changes. Clients fetch their page's data again after each event, so the interval between
// events controls the load that they cause.
const (
	minChangeInterval = time.Second
	maxChangeInterval = 30 * time.Second
	// sampleInterval is how often clients fetch again although the state is unchanged, because
	// measurements such as GPU utilization are not part of it.
	sampleInterval = 5 * time.Second
	pingInterval   = 5 * time.Second
	pollInterval   = 250 * time.Millisecond
	// loadBudget is the share of the time that all clients' reads together should take.
	loadBudget = 0.04
	// maxReadCost bounds the cost of one read. A longer read has mostly waited, such as for a silent node.
	maxReadCost = 500 * time.Millisecond
	// costSmoothing is the weight of the latest read in the mean cost.
	costSmoothing = 0.05
)

// changeFeed tells clients when to fetch again.
type changeFeed struct {
	index func() (applied uint64, isCurrent bool)

	mu       sync.Mutex
	clients  int
	meanCost time.Duration // of a read
}

func newChangeFeed(index func() (uint64, bool)) *changeFeed { return &changeFeed{index: index} }

func (f *changeFeed) register(spec huma.API) {
	op := huma.Operation{
		OperationID: "followChanges", Method: http.MethodGet, Path: "/ui/changes", Summary: "Learn when to fetch again",
		Responses: streamResponses(spec, `Server-sent events. "change" means that documents may have changed, and has the Raft index `+
			`as its ID. It is sent less often while the API is busy. "ping" is sent at least every 5 seconds. The stream ends if the controller `+
			`is stalled or has lost contact with the leader. "renew" asks the client to reconnect.`),
	}
	register(spec, op, func(context.Context, *struct{}) (*huma.StreamResponse, error) {
		return streamResponse(f.serve), nil
	})
}

// charge records the duration of a read.
func (f *changeFeed) charge(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.meanCost += time.Duration(costSmoothing * float64(min(d, maxReadCost)-f.meanCost))
}

func (f *changeFeed) addClients(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.clients += n
}

// interval returns the time between a client's events at which one read for each event stays within
// loadBudget.
func (f *changeFeed) interval() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	interval := time.Duration(float64(f.clients) * float64(f.meanCost) / loadBudget)
	return min(max(interval, minChangeInterval), maxChangeInterval)
}

func (f *changeFeed) serve(ctx context.Context, stream eventStream) {
	stream.idle()
	f.addClients(1)
	defer f.addClients(-1)
	var sentIndex uint64
	var lastPing time.Time
	lastChange := time.Now()
	jitter := rand.Float64() // spreads out clients that connect together, such as after a failover
	for {
		index, isCurrent := f.index()
		age := time.Since(lastChange)
		isDue := age >= time.Duration((0.5+jitter)*float64(f.interval()))
		var err error
		switch {
		case !isCurrent: // the client tries another controller
			return
		case isDue && (index != sentIndex || age >= sampleInterval):
			err = stream.send("change", strconv.FormatUint(index, 10), map[string]uint64{"index": index})
			sentIndex = index
			lastChange = time.Now()
			jitter = rand.Float64()
		case time.Since(lastPing) >= pingInterval:
			err = stream.send("ping", "", struct{}{})
			lastPing = time.Now()
		}
		if err != nil || pause(ctx, pollInterval) != nil {
			return
		}
	}
}
