package state

import (
	"strconv"
	"testing"

	"muster/accounting"
)

// BenchmarkInUse updates the in-use counts of 1,000 users in 50 accounts and publishes a snapshot
// after every 64 updates, as a busy controller does.
func BenchmarkInUse(b *testing.B) {
	const users, accounts, entry = 1000, 50, 64
	m := New()
	use := accounting.InUse{Submitted: 1, Jobs: 1, CPUs: 4}
	scopes := make([]limitScope, users)
	for i := range scopes {
		scopes[i] = limitScope{account: "acct" + strconv.Itoa(i%accounts), user: "user" + strconv.Itoa(i), partitions: "main", qos: "normal"}
		m.adjustInUse(scopes[i], &accounting.InUse{}, &use)
	}
	b.ReportAllocs()
	n := 0
	for b.Loop() {
		m.adjustInUse(scopes[n*7%users], &use, &use)
		n++
		if n%entry == 0 {
			m.publish()
		}
	}
}
