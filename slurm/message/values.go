package message

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/slurm"
)

// converter turns a JSON value that is not null into the syntax of sbatch and scontrol.
type converter func(value any) (string, error)

// errUnset is returned by a converter for a value that stands for an absent field.
var errUnset = errors.New("not set")

// Values that converters return.
const (
	unlimited = "UNLIMITED"
	yes       = "1"
	no        = "0"
)

// Slurm's NO_VAL and INFINITE, which clients copy from responses into requests.
const (
	noValue16  = "65534"
	noValue32  = "4294967294"
	infinite32 = "4294967295"
)

// describe names a value for an error message.
func describe(value any) string {
	switch v := value.(type) {
	case nil:
		return "null"
	case []any:
		return "a list"
	case map[string]any:
		return "an object"
	case string:
		return fmt.Sprintf("the string %.40q", v)
	}
	return fmt.Sprintf("%.40s", fmt.Sprint(value))
}

// isZero reports whether a value is empty, false or zero. Generated clients send such values for fields
// that the user has not set.
func isZero(value any) bool {
	switch v := value.(type) {
	case []any:
		return len(v) == 0
	case map[string]any:
		return !slices.ContainsFunc(slices.Collect(maps.Values(v)), func(child any) bool { return !isZero(child) })
	case json.Number:
		return v == "0" || v == noValue16 || v == noValue32
	}
	return value == nil || value == "" || value == false
}

// text accepts any scalar, as slurmrestd does.
func text(value any) (string, error) {
	switch v := value.(type) {
	case string:
		if strings.ContainsRune(v, 0) {
			return "", errors.New("a string must not contain a NUL character")
		}
		return v, nil
	case json.Number, bool:
		return fmt.Sprint(v), nil
	}
	return "", fmt.Errorf("expected a string, not %s", describe(value))
}

// boolean returns yes or no.
func boolean(value any) (string, error) {
	switch word, _ := text(value); strings.ToLower(word) {
	case "true", "t", "yes", "y", "on", "1":
		return yes, nil
	case "false", "f", "no", "n", "off", "0":
		return no, nil
	}
	return "", fmt.Errorf("expected true or false, not %s", describe(value))
}

// integer accepts a whole number, a string that holds one, and {"set", "infinite", "number"}.
func integer(value any) (string, error) {
	if fields, ok := value.(map[string]any); ok {
		return structuredNumber(fields, integer)
	}
	word, _ := text(value)
	switch strings.ToLower(word) {
	case noValue32, "nan":
		return "", errUnset
	case "inf", "+inf", "+infinity", "infinity", "infinite", "unlimited", infinite32:
		return unlimited, nil
	}
	if n, err := strconv.ParseInt(word, 10, 64); err == nil {
		return strconv.FormatInt(n, 10), nil
	}
	if digits, ok := slurm.CutPrefixFold(word, "0x"); ok {
		if n, err := strconv.ParseUint(digits, 16, 63); err == nil {
			return integer(strconv.FormatUint(n, 10))
		}
	}
	if f, err := strconv.ParseFloat(word, 64); err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return strconv.FormatInt(int64(f), 10), nil
	}
	return "", fmt.Errorf("expected an integer, not %s", describe(value))
}

// structuredNumber converts {"set", "infinite", "number"}. plain converts the number.
func structuredNumber(fields map[string]any, plain converter) (string, error) {
	for key, value := range fields {
		_, isBool := value.(bool)
		_, isNested := value.(map[string]any)
		isFlag := (key == "set" || key == "infinite") && (isBool || value == nil)
		if !isFlag && (key != "number" || isNested) {
			return "", errors.New(`expected an integer or {"set": true, "infinite": false, "number": INTEGER}`)
		}
	}
	switch {
	case fields["infinite"] == true:
		return unlimited, nil
	case fields["set"] == false, fields["set"] == nil && isZero(fields["number"]):
		return "", errUnset
	case fields["number"] == nil:
		return "0", nil
	}
	return plain(fields["number"])
}

// natural is an integer that is not negative.
func natural(value any) (string, error) {
	n, err := integer(value)
	if strings.HasPrefix(n, "-") {
		return "", fmt.Errorf("expected an integer that is not negative, not %s", n)
	}
	return n, err
}

// count is a natural number for which zero means that the field is not set.
func count(value any) (string, error) {
	n, err := natural(value)
	if n == "0" {
		return "", errUnset
	}
	return n, err
}

// count16 is a count that Slurm stores in 16 bits.
func count16(value any) (string, error) {
	n, err := count(value)
	if n == noValue16 {
		return "", errUnset
	}
	return n, err
}

// seconds converts a number of seconds into a duration, in which a bare number would mean minutes.
func seconds(value any) (string, error) {
	n, err := count(value)
	if err != nil || n == unlimited {
		return n, err
	}
	return "0:" + n, nil
}

// megabytes extends a converter for numbers to strings with a unit, such as "1G".
func megabytes(plain converter) converter {
	return func(value any) (string, error) {
		n, err := plain(value)
		word, isString := value.(string)
		if !isString || err == nil || errors.Is(err, errUnset) {
			return n, err
		}
		size, err := slurm.ParseMegabytes(word)
		if err != nil {
			return "", fmt.Errorf("expected megabytes or a size such as 4G, not %s", describe(value))
		}
		return plain(strconv.FormatUint(size, 10))
	}
}

// timestamp returns a Unix time. It also accepts the times of sbatch --begin, such as "now+1hour", in the
// controller's time zone.
func timestamp(value any) (string, error) {
	n, err := count(value)
	word, isString := value.(string)
	if !isString || err == nil || errors.Is(err, errUnset) {
		return n, err
	}
	at, err := slurm.ParseTime(word, time.Now(), slurm.Future)
	if err != nil || word == "" {
		return "", fmt.Errorf("expected seconds since 1970 or a time such as 2030-01-31T12:00, not %s", describe(value))
	}
	return strconv.FormatInt(at.Unix(), 10), nil
}

// factor is a decimal number, for which infinity restores the default.
func factor(value any) (string, error) {
	if n, err := limit(value); err == nil || errors.Is(err, errUnset) {
		return n, err
	}
	if fields, ok := value.(map[string]any); ok {
		return structuredNumber(fields, factor)
	}
	word, _ := text(value)
	f, err := strconv.ParseFloat(word, 64)
	if err != nil {
		return "", fmt.Errorf("expected a number, not %s", describe(value))
	}
	return strconv.FormatFloat(f, 'f', -1, 32), nil // clients with 32-bit floats send 0.10000000149
}

// tresLimits converts a list of {"type", "name", "count"} into TYPE[/NAME]=COUNT,... A count of -1 removes
// a limit.
func tresLimits(value any) (string, error) {
	list, ok := value.([]any)
	if !ok {
		return "", fmt.Errorf("expected a list of TRES, not %s", describe(value))
	}
	var items []string
	for _, item := range list {
		fields, _ := item.(map[string]any)
		kind, _ := fields["type"].(string)
		name, _ := fields["name"].(string)
		n, err := integer64(fields["count"])
		if err != nil || kind == "" || strings.ContainsAny(kind+name, ",=") {
			return "", errors.New(`expected a list of {"type": "gres", "name": "gpu", "count": INTEGER}`)
		}
		// Portals remove the limits of all TRES that the cluster lists, including those that cannot have one.
		if n != noLimit || !slices.Contains([]string{"fs", "vmem", "pages", "bb", "ic"}, kind) {
			items = append(items, strings.TrimSuffix(kind+"/"+name, "/")+"="+n)
		}
	}
	return strings.Join(items, ","), nil
}

// integer64 is a limit for which Slurm's special values of 32 bits are ordinary numbers.
func integer64(value any) (string, error) {
	if word, _ := text(value); word == noValue32 || word == infinite32 {
		return word, nil
	}
	return limit(value)
}

// csv accepts a list of strings, a comma-separated string, or an object, which stands for KEY=VALUE,...
func csv(value any) (string, error) {
	if fields, ok := value.(map[string]any); ok {
		var items []string
		for _, key := range slices.Sorted(maps.Keys(fields)) {
			item, err := text(fields[key])
			if err != nil {
				return "", err
			}
			items = append(items, key+"="+item)
		}
		return text(strings.Join(items, ","))
	}
	if _, ok := value.([]any); !ok {
		return text(value)
	}
	list, err := toStrings(value)
	return strings.Join(list, ","), err
}

func toStrings(value any) ([]string, error) {
	items, ok := value.([]any)
	if !ok && value != nil {
		return nil, fmt.Errorf("expected a list of strings, not %s", describe(value))
	}
	var list []string
	for _, item := range items {
		s, err := text(item)
		if err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	return list, nil
}

func splitList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

// choices returns a converter for a list of flags that replaces each flag with its value in names.
func choices(names map[string]string) converter {
	return func(value any) (string, error) {
		list, err := csv(value)
		if err != nil {
			return "", err
		}
		flags := splitList(strings.ToUpper(list))
		if len(flags) == 0 {
			return "", errUnset
		}
		for i, flag := range flags {
			name, ok := names[flag]
			if !ok {
				return "", fmt.Errorf("unknown or unsupported value %.40q; use %s", flag, strings.Join(slices.Sorted(maps.Keys(names)), ", "))
			}
			flags[i] = name
		}
		return strings.Join(flags, ","), nil
	}
}

// tres converts a list of trackable resources, such as "gres/gpu=2" or the older "gres:gpu:2".
func tres(value any) (string, error) {
	list, err := text(value)
	return strings.ReplaceAll(list, "gres:", "gres/"), err
}

// gpuCounts converts a list of trackable resources that holds only GPUs into [TYPE:]COUNT,...
func gpuCounts(value any) (string, error) {
	list, err := tres(value)
	items := splitList(strings.ReplaceAll(list, "=", ":"))
	for i, item := range items {
		item = strings.TrimPrefix(item, "gres/")
		if item == "gpu" {
			item = "gpu:1"
		}
		rest, ok := strings.CutPrefix(item, "gpu:")
		if !ok {
			return "", fmt.Errorf("expected GPUs, such as gres/gpu=2, not %.40q", item)
		}
		items[i] = rest
	}
	return strings.Join(items, ","), err
}
