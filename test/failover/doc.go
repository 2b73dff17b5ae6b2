// Package failover holds the proof that nothing acknowledged is lost: thousands
// of jobs go through three controllers and four nodes while both are killed,
// and what the jobs wrote outside Muster is compared with its own records.
package failover
