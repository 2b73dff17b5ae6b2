//go:build full

package report

import (
	"image"
	"image/color"
	_ "image/png" // decodes the screenshot
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"muster/api"
)

// A browser must draw bars proportional to their values, without loading any other file.
func TestChart_InBrowser(t *testing.T) {
	browser := ""
	for _, name := range []string{"chromium", "google-chrome", "chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			browser = path
		}
	}
	if browser == "" {
		t.Skip("needs the package chromium, which make test-full installs as root")
	}
	p, use := sample()
	use.Rows = nil
	hours := []uint64{800, 400, 100}
	for i, n := range hours {
		use.Rows = append(use.Rows, api.UsageRow{Account: "phys", User: string(rune('a' + i)), Allocated: []api.UsageAmount{{Name: "cpu", Seconds: n * 3600}}})
	}
	dir := t.TempDir()
	page := filepath.Join(dir, "usage.html")
	picture := filepath.Join(dir, "usage.png")
	f, err := os.Create(page)
	if err != nil {
		t.Fatal(err)
	}
	if err := New("usage", p, use).Write(f, "html"); err != nil {
		t.Fatal(err)
	}
	f.Close()
	cmd := exec.CommandContext(t.Context(), browser, "--headless", "--no-sandbox", "--disable-gpu", "--hide-scrollbars", "--proxy-server=127.0.0.1:1",
		"--user-data-dir="+dir, "--window-size=1000,600", "--screenshot="+picture, "file://"+page)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	got := barLengths(t, picture)
	if len(got) != len(hours) {
		t.Fatalf("bars of %d pixels, want %d bars", got, len(hours))
	}
	for i, n := range hours {
		if want := got[0] * int(n) / int(hours[0]); got[i] < want-2 || got[i] > want+2 {
			t.Errorf("bar %d has %d pixels, want %d", i, got[i], want)
		}
	}
}

// barLengths returns the pixel length of each bar in a screenshot, from top to bottom.
func barLengths(t *testing.T, file string) []int {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	img, _, err := image.Decode(f)
	if err != nil {
		t.Fatal(err)
	}
	var list []int
	size := img.Bounds()
	above := 0
	for y := size.Min.Y; y < size.Max.Y; y++ {
		n := 0
		for x := size.Min.X; x < size.Max.X; x++ {
			if color.RGBAModel.Convert(img.At(x, y)) == (color.RGBA{0x2f, 0x6d, 0xb5, 0xff}) {
				n++
			}
		}
		if n > 0 && above == 0 {
			list = append(list, n)
		}
		above = n
	}
	return list
}
