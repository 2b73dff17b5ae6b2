package main

import (
	"fmt"
	"math"
	"math/rand"
	"slices"
	"sync"
)

// fgdMaxDemand is the total GPU demand at which a run ends, as a percentage of capacity.
const fgdMaxDemand = 130

// FGDPolicies returns the policies from the FGD paper that are reimplemented here.
func FGDPolicies() []string { return []string{"random", "bestfit", "fgd"} }

// FGDRun places one seed's pods one at a time. Pods that do not fit are dropped, and placed pods
// never end. Element i of the result is the percentage of GPUs allocated when cumulative demand
// reaches i percent of capacity, for i up to 130. FGDRun fails for an unknown policy.
func (o *Openb) FGDRun(policy string, seed int64) ([]float64, error) {
	p := o.newPlacer(rand.New(rand.NewSource(seed)))
	switch policy {
	case plannerPolicy:
		return o.plannerRun(seed)
	case "random":
		return o.randomRun(seed), nil
	case "bestfit":
		p.useScore(p.bestFit)
	case "fgd":
		p.useScore(p.gradient)
	default:
		return nil, fmt.Errorf("unknown fgd policy %q; want one of %v", policy, FGDPolicies())
	}
	return o.allocationCurve(o.arrivals(seed, fgdMaxDemand), p.arrive), nil
}

// randomDraws is the number of random placements averaged per seed. The paper's random choices
// cannot be reproduced, so a mean is the best estimate of its result.
const randomDraws = 16

// randomRun implements FGDRun for the random policy.
func (o *Openb) randomRun(seed int64) []float64 {
	r := rand.New(rand.NewSource(seed))
	pods := o.arrivals(seed, fgdMaxDemand)
	mean := make([]float64, fgdMaxDemand+1)
	for range randomDraws {
		p := o.newPlacer(r)
		p.pick = p.pickRandom
		for x, pct := range o.allocationCurve(pods, p.arrive)[:len(mean)] {
			mean[x] += pct / randomDraws
		}
	}
	return mean
}

// allocationCurve calls place for each pod and returns the percentage of GPUs allocated at each
// percent of cumulative demand.
func (o *Openb) allocationCurve(pods []gpuPod, place func(*gpuPod) bool) []float64 {
	var curve []float64
	arrived := int64(0)
	allocated := int64(0)
	for _, pod := range pods {
		arrived += o.demand(&pod)
		if place(&pod) {
			allocated += o.demand(&pod)
		}
		for int64(len(curve))*o.capacity <= arrived*100 {
			curve = append(curve, 100*float64(allocated)/float64(o.capacity))
		}
	}
	for len(curve) <= fgdMaxDemand { // the demand stopped just short of the maximum
		curve = append(curve, 100*float64(allocated)/float64(o.capacity))
	}
	return curve
}

// FGDResult summarizes the runs of several seeds.
type FGDResult struct {
	Seeds  int
	Mean   []float64 // mean percentage allocated at 0, 1, ..., 130% demand
	Spread float64   // range across the seeds at 100% demand
}

// firstSeed is the first random seed used in the paper.
const firstSeed = 42

// parallel calls f for 0 to n-1, at most two at a time.
func parallel(n int, f func(int)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, 2)
	for i := range n {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			f(i)
		})
	}
	wg.Wait()
}

// FGDMean runs a policy with the paper's seeds, starting at 42, and averages the results.
func (o *Openb) FGDMean(policy string, seeds int) (*FGDResult, error) {
	curves := make([][]float64, seeds)
	errs := make([]error, seeds)
	parallel(seeds, func(i int) { curves[i], errs[i] = o.FGDRun(policy, firstSeed+int64(i)) })
	m := &FGDResult{Seeds: seeds, Mean: make([]float64, fgdMaxDemand+1)}
	low := math.Inf(1)
	high := math.Inf(-1)
	for i, curve := range curves {
		if errs[i] != nil {
			return nil, errs[i]
		}
		for x := range m.Mean {
			m.Mean[x] += curve[x] / float64(seeds)
		}
		low = min(low, curve[100])
		high = max(high, curve[100])
	}
	m.Spread = high - low
	return m, nil
}

// placer is the state of one FGD run.
type placer struct {
	*Openb
	nodes      []gpuNode
	random     *rand.Rand
	pick       func(*gpuPod) int // returns a node that fits the pod, or -1
	gpu        int               // GPU chosen by the last pick for a fractional request
	cache      []kindScores      // indexed by kind
	candidates [][]int           // per kind, nodes that pickRandom has not found full
	changeLog  []int32           // log of changed nodes
	score      func(*gpuNode, *gpuKind) (int64, int)
}

func (o *Openb) newPlacer(r *rand.Rand) *placer {
	return &placer{Openb: o, nodes: o.shuffledNodes(r), random: r, candidates: make([][]int, len(o.kinds))}
}

// arrive places a pod and reports whether it fit.
func (p *placer) arrive(pod *gpuPod) bool {
	n := p.pick(pod)
	if n >= 0 {
		p.place(n, &p.kinds[pod.kind], pod.mib)
	}
	return n >= 0
}

// kindScores caches each node's score for one kind of pod.
type kindScores struct {
	score []int64 // -1 if the kind does not fit
	gpu   []int8
	seen  int // number of placer.changeLog entries already applied
}

// fits reports whether a pod of this kind fits on n, ignoring memory.
func (k *gpuKind) fits(n *gpuNode) bool {
	if k.cpu > n.cpu || k.num > 0 && k.models&n.model == 0 {
		return false
	}
	return k.hasGPUs(n)
}

// hasGPUs reports whether n has enough GPUs with sufficient free capacity.
func (k *gpuKind) hasGPUs(n *gpuNode) bool {
	count := 0
	for _, free := range n.free {
		if free >= k.milli {
			count++
		}
	}
	return count >= k.num
}

// pickRandom returns a random node that fits the pod, or -1. Pods never end, so a node that is
// once too full for a kind is dropped from that kind's candidates.
func (p *placer) pickRandom(pod *gpuPod) int {
	k := &p.kinds[pod.kind]
	if p.candidates[pod.kind] == nil {
		p.candidates[pod.kind] = p.random.Perm(len(p.nodes))
	}
	for tried := 0; tried < len(p.candidates[pod.kind]); {
		open := p.candidates[pod.kind]
		i := tried + p.random.Intn(len(open)-tried)
		last := len(open) - 1
		switch n := &p.nodes[open[i]]; {
		case !k.fits(n):
			open[i] = open[last]
			p.candidates[pod.kind] = open[:last]
		case pod.mib > n.mib: // other pods of this kind may need less memory
			open[i], open[tried] = open[tried], open[i]
			tried++
		default:
			p.gpu = -1
			if k.num == 1 {
				p.gpu = p.randomGPU(n.free, k.milli)
			}
			return open[i]
		}
	}
	return -1
}

// randomGPU returns a random GPU with at least milli free, or -1.
func (p *placer) randomGPU(free []int64, milli int64) int {
	found := 0
	chosen := -1
	for i, f := range free {
		if f >= milli {
			found++
			if p.random.Intn(found) == 0 {
				chosen = i
			}
		}
	}
	return chosen
}

// useScore makes pick choose the first node with the highest score. Scores are recomputed only for
// nodes that changed.
func (p *placer) useScore(score func(*gpuNode, *gpuKind) (int64, int)) {
	p.score = score
	p.cache = make([]kindScores, len(p.kinds))
	p.pick = func(pod *gpuPod) int {
		k := p.currentScores(pod.kind)
		best := int64(-1)
		at := -1
		for i, s := range k.score {
			if s > best && pod.mib <= p.nodes[i].mib {
				best = s
				at = i
			}
		}
		if at >= 0 {
			p.gpu = int(k.gpu[at])
		}
		return at
	}
}

func (p *placer) currentScores(kind int32) *kindScores {
	c := &p.cache[kind]
	k := &p.kinds[kind]
	rescore := func(i int32) {
		c.score[i] = -1
		c.gpu[i] = -1
		if n := &p.nodes[i]; k.fits(n) {
			s, gpu := p.score(n, k)
			c.score[i] = s
			c.gpu[i] = int8(gpu)
		}
	}
	switch changed := p.changeLog[c.seen:]; {
	case c.score == nil:
		c.score = make([]int64, len(p.nodes))
		c.gpu = make([]int8, len(p.nodes))
		fallthrough
	case len(changed) > len(p.nodes):
		for i := range p.nodes {
			rescore(int32(i))
		}
	default:
		for at, i := range changed {
			if !slices.Contains(changed[at+1:], i) {
				rescore(i)
			}
		}
	}
	c.seen = len(p.changeLog)
	return c
}

// place allocates a pod on a node. A fractional request goes to the GPU chosen by pick, if any;
// otherwise the fullest GPUs that fit are used.
func (p *placer) place(node int, k *gpuKind, mib int64) {
	n := &p.nodes[node]
	n.cpu -= k.cpu
	n.mib -= mib
	gpu := p.gpu
	for range k.num {
		if gpu < 0 {
			gpu = fullest(n.free, k.milli)
		}
		n.free[gpu] -= k.milli
		gpu = -1
	}
	p.changeLog = append(p.changeLog, int32(node))
}

// fullest returns the GPU with the least free capacity that is at least milli, or -1.
func fullest(free []int64, milli int64) int {
	at := -1
	for i, f := range free {
		if f >= milli && (at < 0 || f < free[at]) {
			at = i
		}
	}
	return at
}

// bestFit scores a node higher the less capacity it would have left (the paper's BestFit).
func (p *placer) bestFit(n *gpuNode, k *gpuKind) (int64, int) {
	const maxCPU, maxGPU = 128_000, 8 * gpuWhole
	gpus := -int64(k.num) * k.milli
	for _, f := range n.free {
		gpus += f
	}
	left := 0.5*float64(n.cpu-k.cpu)/maxCPU + 0.5*float64(gpus)/maxGPU
	return int64(math.Floor(100 * (1 - left))), -1
}

// gradient scores a node, and picks its GPU, by how little the placement would increase
// fragmentation.
func (p *placer) gradient(n *gpuNode, k *gpuKind) (int64, int) {
	before := p.fragmentation(n.cpu, n)
	after := *n
	var buf [16]int64
	after.free = append(buf[:0], n.free...)
	if k.num != 1 || k.milli == gpuWhole {
		for range k.num {
			after.free[fullest(after.free, k.milli)] -= k.milli
		}
		return gradientScore(before - p.fragmentation(n.cpu-k.cpu, &after)), -1
	}
	best := int64(-1)
	at := -1
	for i, f := range n.free {
		if f < k.milli || slices.Contains(n.free[:i], f) {
			continue
		}
		after.free[i] -= k.milli
		if s := gradientScore(before - p.fragmentation(n.cpu-k.cpu, &after)); s > best {
			best = s
			at = i
		}
		after.free[i] = f
	}
	return best, at
}

func gradientScore(gained float64) int64 {
	return int64(math.Floor(100 / (1 + math.Exp(-gained/gpuWhole))))
}

// fragmentation returns the free GPU capacity of n that a typical pod cannot use, in thousandths,
// averaged over the typical kinds by frequency.
func (p *placer) fragmentation(cpu int64, n *gpuNode) float64 {
	all := int64(0)
	for _, f := range n.free {
		all += f
	}
	if all == 0 {
		return 0
	}
	sum := int64(0)
	pods := int64(0)
	for i := range p.kinds[:p.typical] {
		k := &p.kinds[i]
		pods += k.count
		lost := all
		if k.num > 0 && k.cpu <= cpu && k.models&n.model != 0 {
			small := int64(0)
			fit := 0
			for _, f := range n.free {
				if f < k.milli {
					small += f
				} else {
					fit++
				}
			}
			if fit >= k.num {
				lost = small
			}
		}
		sum += lost * k.count
	}
	return float64(sum) / float64(pods)
}
