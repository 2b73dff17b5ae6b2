package main

import (
	"math/bits"
	"math/rand"
	"slices"

	"muster/gres"
)

// requestKey identifies a kind of request for Muster's allocator, which also distinguishes memory
// sizes.
type requestKey struct {
	kind int32
	mib  int64
}

// allocator places pods using the scheduler's GRES packing scores, without the scheduler itself.
// Like FGD, it knows the mix of pods in advance.
type allocator struct {
	board        *gres.Scoreboard
	requests     []gres.Demand
	requestIndex map[requestKey]int // index into requests
	nodes        []gres.NodeFree
	ids          []gres.FreeID // parallel to nodes
}

// place puts a pod on the first node with the best score, and reports whether it fit.
func (a *allocator) place(p *gpuPod) bool {
	request := &a.requests[a.requestIndex[requestKey(*p)]]
	scorer := a.board.ScorerFor(*request)
	at := -1
	best := gres.Fit{}
	for i, id := range a.ids {
		if o := scorer.BestFit(id); o.Fits && (at < 0 || o.Score > best.Score) {
			at = i
			best = o
		}
	}
	if at < 0 {
		return false
	}
	a.nodes[at].Allocate(request, int(best.Device))
	a.ids[at] = a.board.Intern(&a.nodes[at])
	return true
}

func (o *Openb) newAllocator(nodes []gpuNode) *allocator {
	number := map[requestKey]int{}
	var requests []gres.Demand
	for _, p := range o.pods {
		key := requestKey(p)
		at, ok := number[key]
		if !ok {
			k := &o.kinds[p.kind]
			at = len(requests)
			number[key] = at
			a := gres.Demand{CPUs: k.cpu, Memory: p.mib, Count: k.num, Share: int(k.milli)}
			if k.models != ^uint64(0) {
				a.Types = k.models
			}
			requests = append(requests, a)
		}
		requests[at].Weight++
	}
	capacities := make([]gres.NodeFree, len(nodes))
	for i := range nodes {
		n := &nodes[i]
		free := make([]int32, len(n.free))
		for g := range free {
			free[g] = int32(n.free[g])
		}
		capacities[i] = gres.NodeFree{CPUs: n.cpu, Memory: n.mib, Type: bits.TrailingZeros64(n.model), Free: free, Idle: true}
	}
	a := &allocator{board: gres.NewScoreboard(gres.NewMix(requests, capacities)), requests: requests, requestIndex: number, nodes: capacities}
	for i := range capacities {
		a.ids = append(a.ids, a.board.Intern(&capacities[i]))
	}
	return a
}

// musterOneByOne places one seed's pods with Muster's allocator as they arrive, dropping those
// that do not fit. order seeds the node order. The result is a curve as in FGDRun.
func (o *Openb) musterOneByOne(seed, order int64) []float64 {
	return o.allocationCurve(o.arrivals(seed, fgdMaxDemand), o.newAllocator(o.shuffledNodes(rand.New(rand.NewSource(order)))).place)
}

// MusterResult holds the results of Muster's allocator, as percentages of GPU capacity.
type MusterResult struct {
	Seeds    int
	OneByOne []float64 // mean curve, as in FGDResult
	Spread   float64   // range over ten node orders, first seed, at 100% demand
}

// Muster runs Muster's allocator with the paper's seeds.
func (o *Openb) Muster(seeds int) *MusterResult {
	m := &MusterResult{Seeds: seeds, OneByOne: make([]float64, fgdMaxDemand+1)}
	curves := make([][]float64, seeds)
	var orders [10]float64
	parallel(seeds+len(orders), func(i int) {
		if i >= seeds {
			orders[i-seeds] = o.musterOneByOne(firstSeed, firstSeed+int64(i-seeds))[100]
			return
		}
		seed := firstSeed + int64(i)
		curves[i] = o.musterOneByOne(seed, seed)
	})
	for i := range curves {
		for x := range m.OneByOne {
			m.OneByOne[x] += curves[i][x] / float64(seeds)
		}
	}
	m.Spread = slices.Max(orders[:]) - slices.Min(orders[:])
	return m
}
