// Package hostlist parses and formats Slurm host list expressions, such as n[1-3,7],
// rack[0-1]_node[01-16] and comma-separated names.
package hostlist

// Max is the largest number of names that an expression may expand to. It bounds the cost of input
// such as n[0-999999999].
const Max = 65536

// MaxName is the maximum length of a name in bytes, which exceeds that of any host name.
const MaxName = 255

// MaxBytes is the largest total length of the names that an expression may expand to. Without it, 300 bytes
// of input could take Max times MaxName bytes.
const MaxBytes = 2 << 20

// maxDigits limits numbers in brackets so that they fit an int64.
const maxDigits = 18

// number is a run of digits in a name: n07 has value 7 and width 2.
type number struct {
	value int64
	width int
}

// parseNumber parses a string that consists only of digits.
func parseNumber(s string) (number, bool) {
	if len(s) == 0 || len(s) > maxDigits {
		return number{}, false
	}
	n := number{width: len(s)}
	for i := range len(s) {
		if !isDigit(s[i]) {
			return number{}, false
		}
		n.value = n.value*10 + int64(s[i]-'0')
	}
	return n, true
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// isSeparator reports whether c separates names outside brackets. Like Slurm, it accepts white
// space as well as commas.
func isSeparator(c byte) bool { return c == ',' || c == ' ' || c == '\t' || c == '\n' }
