package sim

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"

	"muster/job"
)

// Dimensions of the SVG, in pixels.
const (
	svgWidth    = 1200
	svgMargin   = 60
	panelHeight = 200
	ganttHeight = 420
	panelGap    = 50
)

// WriteSVG plots a result in four panels: CPU allocation over time, pending jobs over time, wait
// time by submit time, and a Gantt chart. The Gantt chart has one row per node, or one per CPU if
// only one node was used.
func WriteSVG(w io.Writer, r *Result) error {
	b := bufio.NewWriter(w)
	height := 3*(panelHeight+panelGap) + ganttHeight + 2*panelGap
	fmt.Fprintf(b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12">`+"\n",
		svgWidth, height, svgWidth, height)
	fmt.Fprintf(b, `<rect width="%d" height="%d" fill="white"/>`+"\n", svgWidth, height)
	p := plot{b: b, r: r, first: r.FirstSubmit()}
	for i := range r.Spans {
		p.last = max(p.last, r.Spans[i].End)
	}
	p.last = max(p.last, p.first+1)
	top := panelGap
	p.stepChart(top, "CPUs allocated (%)", "#2b6cb0", p.allocatedCPUs(), int64(max(1, r.CPUs)), 100)
	top += panelHeight + panelGap
	pending := p.pendingJobs()
	peak := int64(1)
	for _, x := range pending {
		peak = max(peak, x.value)
	}
	p.stepChart(top, "pending jobs", "#b7791f", pending, peak, peak)
	top += panelHeight + panelGap
	p.waits(top)
	top += panelHeight + panelGap
	p.gantt(top)
	fmt.Fprintln(b, "</svg>")
	return b.Flush()
}

// plot holds the state of an SVG being written.
type plot struct {
	b           *bufio.Writer
	r           *Result
	first, last job.Time
}

// point is a step in a time series: value holds from at until the next point.
type point struct {
	at    job.Time
	value int64
}

func (p *plot) x(t job.Time) float64 {
	return svgMargin + float64(t-p.first)/float64(p.last-p.first)*(svgWidth-2*svgMargin)
}

// cumulative turns a list of deltas into a time series of running totals. It sorts list in place.
func cumulative(list []point) []point {
	slices.SortStableFunc(list, func(a, b point) int { return cmp.Compare(a.at, b.at) })
	var out []point
	sum := int64(0)
	for i, x := range list {
		sum += x.value
		if i+1 < len(list) && list[i+1].at == x.at {
			continue
		}
		out = append(out, point{x.at, sum})
	}
	return out
}

func (p *plot) allocatedCPUs() []point {
	var list []point
	for i := range p.r.Spans {
		s := &p.r.Spans[i]
		list = append(list, point{s.Start, int64(s.CPUs)}, point{s.End, -int64(s.CPUs)})
		for _, x := range s.Pauses {
			list = append(list, point{x.From, -int64(s.CPUs)}, point{x.To, int64(s.CPUs)})
		}
	}
	return cumulative(list)
}

func (p *plot) pendingJobs() []point {
	var list []point
	for i := range p.r.Spans {
		if s := &p.r.Spans[i]; s.Final {
			list = append(list, point{s.Submit, 1}, point{s.Start, -1})
		}
	}
	return cumulative(list)
}

// frame draws a panel's axes and title.
func (p *plot) frame(top, height int, title, scale string) {
	fmt.Fprintf(p.b, `<text x="%d" y="%d">%s</text><text x="4" y="%d">%s</text>`+"\n", svgMargin, top-6, title, top+10, scale)
	fmt.Fprintf(p.b, `<rect x="%d" y="%d" width="%d" height="%d" fill="none" stroke="#888"/>`+"\n", svgMargin, top, svgWidth-2*svgMargin, height)
	fmt.Fprintf(p.b, `<text x="%d" y="%d">0</text><text x="%d" y="%d" text-anchor="end">%.1f h</text>`+"\n",
		svgMargin, top+height+14, svgWidth-svgMargin, top+height+14, float64(p.last-p.first)/3_600_000)
}

// stepChart draws a time series. Points that fall on the same pixel are drawn as their maximum.
func (p *plot) stepChart(top int, title, color string, list []point, peak, label int64) {
	p.frame(top, panelHeight, title, fmt.Sprint(label))
	y := func(v int64) float64 { return float64(top) + panelHeight*(1-float64(v)/float64(peak)) }
	fmt.Fprintf(p.b, `<path fill="none" stroke="%s" d="M%d %.1f`, color, svgMargin, y(0))
	last := int64(0)
	pixel := -1
	high := int64(0)
	for i, pt := range list {
		at := int(p.x(pt.at))
		if at == pixel {
			high = max(high, pt.value)
			if i+1 < len(list) && int(p.x(list[i+1].at)) == pixel {
				continue
			}
			fmt.Fprintf(p.b, " V%.1f V%.1f", y(high), y(pt.value))
			last = pt.value
			continue
		}
		pixel = at
		high = pt.value
		fmt.Fprintf(p.b, " H%d V%.1f V%.1f", at, y(last), y(pt.value))
		last = pt.value
	}
	fmt.Fprintln(p.b, `"/>`)
}

// waits draws a scatter plot of each job's wait against its submit time.
func (p *plot) waits(top int) {
	peak := job.Time(1)
	for i := range p.r.Spans {
		peak = max(peak, p.r.Spans[i].Start-p.r.Spans[i].Submit)
	}
	p.frame(top, panelHeight, "wait by submit time (hours)", fmt.Sprintf("%.1f", float64(peak)/3_600_000))
	type dot struct{ x, y int }
	seen := map[dot]bool{}
	for i := range p.r.Spans {
		s := &p.r.Spans[i]
		pt := dot{int(p.x(s.Submit)), top + int(panelHeight*(1-float64(s.Start-s.Submit)/float64(peak)))}
		if !seen[pt] {
			seen[pt] = true
			fmt.Fprintf(p.b, `<circle cx="%d" cy="%d" r="1" fill="#2f855a"/>`+"\n", pt.x, pt.y)
		}
	}
}

// maxBars limits the Gantt chart, so that viewers can still open the file.
const maxBars = 20_000

func (p *plot) gantt(top int) {
	bands := map[job.NodeID]int{}
	for i := range p.r.Spans {
		for _, n := range p.r.Spans[i].Nodes {
			bands[n] = 0
		}
	}
	nodes := make([]job.NodeID, 0, len(bands))
	for n := range bands {
		nodes = append(nodes, n)
	}
	slices.Sort(nodes)
	for i, n := range nodes {
		bands[n] = i
	}
	title := fmt.Sprintf("jobs on %d nodes", len(nodes))
	rows := len(nodes)
	var offsets []int
	if rows == 1 {
		title = "jobs (height shows CPUs)"
		offsets = p.cpuOffsets()
		rows = int(p.r.CPUs)
	}
	if len(p.r.Spans) > maxBars {
		title += fmt.Sprintf(" (the first %d of %d)", maxBars, len(p.r.Spans))
	}
	p.frame(top, ganttHeight, title, "")
	unit := float64(ganttHeight) / float64(max(1, rows))
	for i := range p.r.Spans[:min(maxBars, len(p.r.Spans))] {
		s := &p.r.Spans[i]
		if offsets != nil {
			p.bar(s, float64(top)+unit*float64(offsets[i]), unit*float64(s.CPUs))
			continue
		}
		for _, n := range s.Nodes {
			p.bar(s, float64(top)+unit*float64(bands[n]), unit)
		}
	}
}

func (p *plot) bar(s *Span, y, height float64) {
	x := p.x(s.Start)
	fmt.Fprintf(p.b, `<rect x="%.1f" y="%.1f" width="%.1f" height="%.1f" fill="hsl(%d,60%%,65%%)" stroke="white" stroke-width="0.2"><title>job %d, %d CPUs</title></rect>`+"\n",
		x, y, max(0.5, p.x(s.End)-x), max(0.5, height), int(s.Job)*47%360, s.Job, s.CPUs)
}

// cpuOffsets returns the first CPU row of each span in a single-node Gantt chart: the start of a
// free contiguous range, or 0 if there is none.
func (p *plot) cpuOffsets() []int {
	order := make([]int, len(p.r.Spans))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(p.r.Spans[a].Start, p.r.Spans[b].Start) })
	busyUntil := make([]job.Time, p.r.CPUs)
	out := make([]int, len(p.r.Spans))
	for _, i := range order[:min(maxBars, len(order))] {
		s := &p.r.Spans[i]
		run := 0
		for k := range busyUntil {
			run++
			if busyUntil[k] > s.Start {
				run = 0
			}
			if run == int(s.CPUs) {
				out[i] = k + 1 - run
				for c := out[i]; c <= k; c++ {
					busyUntil[c] = s.End
				}
				break
			}
		}
	}
	return out
}
