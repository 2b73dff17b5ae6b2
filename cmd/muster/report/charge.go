package report

import (
	"fmt"
	"strings"

	"muster/api"
)

// chargeback lists the cost of each account's users at the prices in cluster.toml. Amounts are
// rounded to hundredths before they are summed, so that an invoice adds up.
func (r *Report) chargeback(use *api.UsageReply) {
	r.Columns = []string{"account", "user"}
	r.Labels = 2
	for _, p := range use.Prices {
		r.Columns = append(r.Columns, strings.TrimPrefix(p.Resource, "gres/"))
	}
	r.Bars = len(r.Columns)
	r.Columns = append(r.Columns, strings.TrimSuffix("total_"+use.Currency, "_"))
	sums := make([]uint64, len(use.Prices)+1)
	forEachUser(use, func(account, user string, rows []*api.UsageRow) {
		line := []string{account, user}
		total := uint64(0)
		for i := range use.Prices {
			n := cost(use.Prices, i, rows)
			line = append(line, formatMoney(n))
			total += n
			sums[i] += n
		}
		sums[len(sums)-1] += total
		r.Rows = append(r.Rows, append(line, formatMoney(total)))
	})
	line := []string{totalLabel, ""}
	for _, n := range sums {
		line = append(line, formatMoney(n))
	}
	r.Rows = append(r.Rows, line)
}

// totalLabel replaces the account name in the row of totals.
const totalLabel = "(all)"

// cost returns the cost of rows at prices[index], in hundredths of the currency.
func cost(prices []api.UsagePrice, index int, rows []*api.UsageRow) uint64 {
	name := prices[index].Resource
	seconds := uint64(0)
	for _, row := range rows {
		held := row.Get(name)
		for _, p := range prices { // exclude GRES types that have their own price
			if strings.HasPrefix(p.Resource, name+":") {
				held -= min(held, row.Get(p.Resource))
			}
		}
		seconds += held
	}
	unit := uint64(3600)
	if name == "mem" {
		unit *= 1024 // usage is in MB, the price per GiB
	}
	price := prices[index].Millionths
	return (seconds/unit*price + seconds%unit*price/unit + 5000) / 10_000
}

func formatMoney(hundredths uint64) string {
	return fmt.Sprintf("%d.%02d", hundredths/100, hundredths%100)
}
