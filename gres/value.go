package gres

import (
	"math"
	"math/bits"
	"slices"
)

// This file estimates the value of the free part of one device. Packing fractional requests onto
// devices is the cutting-stock problem (Gilmore and Gomory, "A Linear Programming Approach to the
// Cutting-Stock Problem", Operations Research, 1961). Its dual prices give the true cost of each
// fraction under an optimal packing. For example, a request for 0.81 costs nearly a whole device
// if little else fits next to it, while 0.16 costs almost nothing because it fills that gap.

const (
	// cellsPerDevice is the resolution of the price table.
	cellsPerDevice = 100
	cellSize       = WholeDevice / cellsPerDevice
	// priceRounds is the number of iterations of the price search. Prices after 500 rounds place
	// jobs as well as those after 20,000.
	priceRounds = 500
	// unitPrice is the fixed-point price of a whole device.
	unitPrice = int64(1) << 30
)

// valueTable maps the number of free cells of a device to its value in thousandths of a whole
// device: the highest total price of the requests that fit.
type valueTable [cellsPerDevice + 1]int64

// sizeClass is one requested fraction of a device.
type sizeClass struct {
	cells  int
	demand int64 // relative demand; the sum over all classes is below 2^20
	price  int64 // fixed point, relative to unitPrice
}

// newValueTable computes prices for the requested sizes by multiplicative weights (Plotkin, Shmoys
// and Tardos, "Fast Approximation Algorithms for Fractional Packing and Covering Problems", 1995).
// Each round raises the price of the sizes that the best packing under-serves and lowers the
// others. The prices with the best bound are kept.
func newValueTable(demands []Demand) *valueTable {
	classes := sizeClasses(demands)
	var best, table valueTable
	var bound int64
	count := make([]int64, len(classes))
	for i := range best {
		best[i] = int64(i) * cellSize // without requests, value is proportional to size
	}
	for round := int64(1); round <= priceRounds && len(classes) > 0; round++ {
		full := solveKnapsack(classes, &table, count)
		var total int64 // price of the total demand, below 2^51
		for i := range classes {
			total += classes[i].demand * classes[i].price
		}
		if full == 0 || total == 0 {
			break
		}
		if b := mulDiv(total, 1<<20, full); b > bound {
			bound = b
			for i := range best {
				best[i] = (table[i]*WholeDevice + full/2) / full
			}
		}
		if len(classes) == 1 { // a single size, such as whole GPUs, has no relative price to adjust
			break
		}
		updatePrices(classes, count, total, full, round)
	}
	return &best
}

// sizeClasses aggregates requests by the fraction of a device that they need.
func sizeClasses(demands []Demand) []sizeClass {
	var out []sizeClass
	var sum int64
	for i := range demands {
		a := &demands[i]
		if a.Count <= 0 || a.Share <= 0 || a.Share > WholeDevice || a.Weight <= 0 {
			continue
		}
		n := min(a.Weight, 1<<30) * int64(min(a.Count, 1<<16))
		sum += n
		size := (a.Share + cellSize - 1) / cellSize
		at := slices.IndexFunc(out, func(p sizeClass) bool { return p.cells == size })
		if at < 0 {
			at = len(out)
			out = append(out, sizeClass{cells: size, price: unitPrice / cellsPerDevice * int64(size)})
		}
		out[at].demand += n
	}
	shift := max(0, bits.Len64(uint64(sum))-20)
	for i := range out {
		out[i].demand = max(1, out[i].demand>>shift)
	}
	return out
}

// solveKnapsack fills table with the best value for each number of free cells, and count with the
// number of requests of each class in the best packing of a whole device. It returns the price of
// that packing.
func solveKnapsack(classes []sizeClass, table *valueTable, count []int64) int64 {
	var last [cellsPerDevice + 1]int
	table[0] = 0
	for c := 1; c <= cellsPerDevice; c++ {
		table[c] = table[c-1]
		last[c] = -1
		for i := range classes {
			if p := &classes[i]; p.cells <= c && table[c-p.cells]+p.price > table[c] {
				table[c] = table[c-p.cells] + p.price
				last[c] = i
			}
		}
	}
	clear(count)
	for c := cellsPerDevice; c > 0; {
		if last[c] < 0 {
			c--
			continue
		}
		count[last[c]]++
		c -= classes[last[c]].cells
	}
	return table[cellsPerDevice]
}

// updatePrices adjusts each price by the part of its demand that the packing leaves unserved.
func updatePrices(classes []sizeClass, count []int64, total, full, round int64) {
	const scale = 1 << 20
	step := 3 * scale / 10 / isqrt(round+10) // decays with the square root of the round
	for i := range classes {
		p := &classes[i]
		// The class's fair number of requests per device, minus the number packed.
		shortfall := min(mulDiv(p.demand*scale, full, total), 4*scale)
		shortfall = max(-4*scale, shortfall-count[i]*scale)
		p.price += p.price * (shortfall * step / (2 * scale)) / scale
		p.price = min(max(p.price, unitPrice/(1<<20)), 4*unitPrice)
	}
}

// mulDiv returns a*b/c for non-negative arguments, saturating at math.MaxInt64 on overflow or if c
// is 0.
func mulDiv(a, b, c int64) int64 {
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	if hi >= uint64(c) {
		return math.MaxInt64
	}
	q, _ := bits.Div64(hi, lo, uint64(c))
	return int64(min(q, math.MaxInt64))
}

// isqrt returns the integer square root of n, but at least 1.
func isqrt(n int64) int64 {
	r := int64(1)
	for (r+1)*(r+1) <= n {
		r++
	}
	return r
}
