package slurm

// BcastExclude returns the directories whose libraries every node is assumed to have. They are not
// broadcast unless the user gives another list. See BcastExclude in slurm.conf(5).
func BcastExclude() []string { return []string{"/lib", "/usr/lib", "/lib64", "/usr/lib64"} }
