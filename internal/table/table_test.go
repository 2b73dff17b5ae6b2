package table

import (
	"slices"
	"strings"
	"testing"
)

const sample = "title\n" +
	"node\tcpu_hours_held\tgpu_hours_held\treason\n" +
	"n1\t1.00\t20.00\tthe GPU has fallen off the bus again\n" +
	"n2\t3.00\t\t\n"

func TestFormat(t *testing.T) {
	for width, want := range map[int]string{
		0: `title
node  cpu_hours_held  gpu_hours_held  reason
n1    1.00            20.00           the GPU has fallen off the bus again
n2    3.00
`,
		46: `title
node  cpu_    gpu_    reason
      hours_  hours_
      held    held
n1    1.00    20.00   the GPU has fallen off
                      the bus again
n2    3.00
`,
		36: `title
node  cpu_hours_held  gpu_hours_held
n1    1.00            20.00
n2    3.00

node  reason
n1    the GPU has fallen off the bus
      again
n2
`,
	} {
		if got := Format(sample, width, 1); got != want {
			t.Errorf("width %d: got\n%swant\n%s", width, got, want)
		}
	}
}

func TestFormat_FitsAnyWidthAndLosesNothing(t *testing.T) {
	for width := 5; width < 80; width++ {
		got := Format(sample, width, 1)
		if widest(strings.Split(got, "\n")) > width {
			t.Errorf("width %d: too wide:\n%s", width, got)
		}
		if i := slices.IndexFunc([]rune(sample), func(r rune) bool {
			return r > ' ' && strings.Count(got, string(r)) < strings.Count(sample, string(r))
		}); i >= 0 {
			t.Errorf("width %d: lost %q:\n%s", width, sample[i], got)
		}
	}
}

func TestWriteCSV_DefusesFormulas(t *testing.T) {
	var out strings.Builder
	err := WriteCSV(&out, [][]string{{"=1+1", "+x", "-x", "@x", "\t=x", " =x", "a;=x", "-1.5", "-", "a-b", ""}})
	if want := "'=1+1,'+x,'-x,'@x,\"\t'=x\",\" '=x\",a;'=x,-1.5,-,a-b,\n"; err != nil || out.String() != want {
		t.Errorf("got %q (%v), want %q", &out, err, want)
	}
}

func TestFormat_MeasuresTerminalColumns(t *testing.T) {
	const want = "name        id\n训练大模型  1\ncafe\u0301        2\n"
	if got := Format("name\tid\n训练大模型\t1\ncafe\u0301\t2\n", 0, 1); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	for width, want := range map[int]string{1: "训 练 大 模 型", 5: "训练 大模 型", 10: "训练大模型"} {
		if got := strings.Join(Wrap("训练大模型", width), " "); got != want {
			t.Errorf("width %d: got %q, want %q", width, got, want)
		}
	}
}
