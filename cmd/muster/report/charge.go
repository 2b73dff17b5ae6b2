package report

import (
	"fmt"
	"strings"

	"muster/api"
)

// chargeback says what each user of an account is to pay, by the prices of the cluster
// file. Each amount is rounded to hundredths, and sums are those of rounded amounts, so
// that an invoice adds up.
func (r *Report) chargeback(use *api.UseReply) {
	r.Columns = []string{"account", "user"}
	r.Labels = 2
	for _, p := range use.Prices {
		r.Columns = append(r.Columns, strings.TrimPrefix(p.Resource, "gres/"))
	}
	r.Bars = len(r.Columns)
	r.Columns = append(r.Columns, strings.TrimSuffix("total_"+use.Currency, "_"))
	sums := make([]uint64, len(use.Prices)+1)
	byUser(use, func(account, user string, rows []*api.UseRow) {
		line := []string{account, user}
		total := uint64(0)
		for i := range use.Prices {
			n := cost(use.Prices, i, rows)
			line = append(line, money(n))
			total = total + n
			sums[i] = sums[i] + n
		}
		sums[len(sums)-1] += total
		r.Rows = append(r.Rows, append(line, money(total)))
	})
	line := []string{everybody, ""}
	for _, n := range sums {
		line = append(line, money(n))
	}
	r.Rows = append(r.Rows, line)
}

// everybody is in the place of an account in the line of the sums.
const everybody = "(all)"

// cost is what some rows cost by one of the prices, in hundredths.
func cost(prices []api.UsePrice, at int, rows []*api.UseRow) uint64 {
	name := prices[at].Resource
	seconds := uint64(0)
	for _, row := range rows {
		held := row.Get(name)
		for _, p := range prices { // what has a price of its own
			if strings.HasPrefix(p.Resource, name+":") {
				held -= min(held, row.Get(p.Resource))
			}
		}
		seconds += held
	}
	unit := uint64(3600)
	if name == "mem" {
		unit *= 1024 // it is counted in MB
	}
	price := prices[at].Millionths
	return (seconds/unit*price + seconds%unit*price/unit + 5000) / 10_000
}

func money(hundredths uint64) string { return fmt.Sprintf("%d.%02d", hundredths/100, hundredths%100) }
