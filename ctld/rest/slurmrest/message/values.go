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
	case "true", "yes", "1":
		return yes, nil
	case "false", "no", "0":
		return no, nil
	}
	return "", fmt.Errorf("expected true or false, not %s", describe(value))
}

// integer accepts a whole number, a string that holds one, and {"set", "infinite", "number"}.
func integer(value any) (string, error) {
	if fields, ok := value.(map[string]any); ok {
		return structuredInteger(fields)
	}
	word, _ := text(value)
	switch strings.ToLower(word) {
	case noValue32:
		return "", errUnset
	case "infinity", "infinite", "unlimited", infinite32:
		return unlimited, nil
	}
	if n, err := strconv.ParseInt(word, 10, 64); err == nil {
		return strconv.FormatInt(n, 10), nil
	}
	if f, err := strconv.ParseFloat(word, 64); err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return strconv.FormatInt(int64(f), 10), nil
	}
	return "", fmt.Errorf("expected an integer, not %s", describe(value))
}

func structuredInteger(fields map[string]any) (string, error) {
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
	return integer(fields["number"])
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

// csv accepts a list of strings or a comma-separated string.
func csv(value any) (string, error) {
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
