package chart

import (
	"bufio"
	"fmt"
	"html"
	"unicode/utf8"
)

// Dimensions in pixels.
const (
	imageWidth = 1200
	plotLeft   = 150
	plotWidth  = 1020
	headroom   = 40 // above a plot, for its title and legend
	footroom   = 48 // below a plot, for its time axis
	lineHeight = 14
	charWidth  = 8 // generous estimate, since the viewer chooses the font
)

// panel draws one plot. Write errors are reported when out is flushed.
type panel struct {
	out         *bufio.Writer
	top, height float64 // of the plot area, in pixels
	x, y        axis
}

// legendEntry explains a color.
type legendEntry struct{ label, color string }

func (p *panel) pixelX(value float64) float64 { return plotLeft + plotWidth*value/p.x.max }
func (p *panel) pixelY(value float64) float64 { return p.top + p.height*(1-value/p.y.max) }

// drawFrame draws the title, the legend and both axes with their grid lines.
func (p *panel) drawFrame(title string, legend []legendEntry) {
	const gridColor, axisColor = "#e4e4e4", "#555"
	bottom := p.top + p.height
	p.drawText(plotLeft, p.top-10, `font-weight="bold" font-size="14"`, title)
	p.drawLegend(legend)
	for _, t := range p.x.ticks {
		x := p.pixelX(t.value)
		p.drawLine(x, p.top, x, bottom, gridColor)
		p.drawLine(x, bottom, x, bottom+5, axisColor)
		p.drawText(x, bottom+18, `text-anchor="middle"`, t.label)
	}
	labelWidth := 0
	for _, t := range p.y.ticks {
		labelWidth = max(labelWidth, charWidth*len(t.label))
		y := p.pixelY(t.value)
		p.drawLine(plotLeft, y, plotLeft+plotWidth, y, gridColor)
		p.drawLine(plotLeft-5, y, plotLeft, y, axisColor)
		p.drawText(plotLeft-8, y+4, `text-anchor="end"`, t.label)
	}
	p.drawLine(plotLeft, p.top, plotLeft, bottom, axisColor)
	p.drawLine(plotLeft, bottom, plotLeft+plotWidth, bottom, axisColor)
	p.drawText(plotLeft+plotWidth/2, bottom+36, `text-anchor="middle"`, p.x.title)
	middle := p.top + p.height/2
	left := float64(max(lineHeight, plotLeft-labelWidth-20))
	p.drawText(left, middle, fmt.Sprintf(`text-anchor="middle" transform="rotate(-90 %.1f %.1f)"`, left, middle), p.y.title)
}

// drawLegend draws the entries in a row that ends at the plot's upper right corner.
func (p *panel) drawLegend(legend []legendEntry) {
	width := func(e legendEntry) float64 { return float64(22 + charWidth*utf8.RuneCountInString(e.label)) }
	x := float64(plotLeft + plotWidth)
	for _, e := range legend {
		x -= width(e)
	}
	for _, e := range legend {
		fmt.Fprintf(p.out, `<rect x="%.1f" y="%.1f" width="10" height="10" fill="%s"/>`+"\n", x, p.top-19, e.color)
		p.drawText(x+14, p.top-10, "", e.label)
		x += width(e)
	}
}

func (p *panel) drawText(x, y float64, attributes, text string) {
	fmt.Fprintf(p.out, `<text x="%.1f" y="%.1f" %s>%s</text>`+"\n", x, y, attributes, html.EscapeString(text))
}

func (p *panel) drawLine(x1, y1, x2, y2 float64, color string) {
	fmt.Fprintf(p.out, `<line x1="%.1f" y1="%.1f" x2="%.1f" y2="%.1f" stroke="%s"/>`+"\n", x1, y1, x2, y2, color)
}

// drawSeries draws a curve through the columns of s.
func (p *panel) drawSeries(s *series, color string) {
	fmt.Fprintf(p.out, `<polyline fill="none" stroke="%s" stroke-width="1.5" stroke-linejoin="round" points="`, color)
	for column, value := range s.means {
		fmt.Fprintf(p.out, "%d,%.1f ", plotLeft+column, p.pixelY(value))
	}
	fmt.Fprintln(p.out, `"/>`)
}
