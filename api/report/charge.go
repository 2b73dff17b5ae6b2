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
	for _, p := range use.Prices {
		r.Columns = append(r.Columns, strings.TrimPrefix(p.Resource, "gres/"))
	}
	r.Bars = len(r.Columns)
	r.Columns = append(r.Columns, strings.TrimSuffix("total_"+use.Currency, "_"))
	r.addTree(use.Accounts, membersOf(use), func(g group) []string {
		var cells []string
		var total uint64
		for i := range use.Prices {
			var amount uint64
			for _, m := range g {
				amount += cost(use.Prices, i, m.rows)
			}
			cells = append(cells, formatMoney(amount))
			total += amount
		}
		return append(cells, formatMoney(total))
	}, nil)
}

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
