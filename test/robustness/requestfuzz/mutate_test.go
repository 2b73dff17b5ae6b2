package requestfuzz

import (
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
)

var boundaryNumbers = []uint64{
	0, 0, 1, 2, 3, 127, 255, 256, 1000, math.MaxInt16, math.MaxUint16 - 2, math.MaxUint16, 1 << 16, 999_999, 1 << 20, 1 << 24,
	math.MaxInt32, 1 << 31, math.MaxUint32 - 2, math.MaxUint32 - 1, math.MaxUint32, 1 << 32, 1 << 40, 1 << 44, 1 << 62,
	math.MaxInt64, 1 << 63, math.MaxUint64 - 1, math.MaxUint64,
}

// hostileTexts are fragments of the syntaxes that the controller parses.
var hostileTexts = []string{
	"", " ", "\x00", "\n", "\xff\xfe", "%", "%s%n", "*", ",", ":", "-1", "[", "]", "(", "?", "=", "+", "_", ".", "../..",
	"ALL", "UNLIMITED", "root", "n[1-99999999]", "n[0-999]x[0-999]", "n[4-1]", "[0-4294967295]", "0-4294967295", "1-0", "1-9:0",
}

// textLengths and listLengths cluster around the limits that admission applies.
var (
	textLengths = []int{200, 1000, 4000, 60_000, 120_000, 450_000, 4 * mib}
	listLengths = []int{2, 3, 10, 100, 128, 1000, 9000, 100_000}
)

// maxMutatedBytes keeps a mutated list below the size of a frame.
const maxMutatedBytes = 8 * mib

// mutate changes one field of the struct that message points to, at any depth. It uses reflection,
// so new fields are covered without any change here.
func (g *generator) mutate(message any) {
	var set, unset []reflect.Value
	g.collectFields(reflect.ValueOf(message).Elem(), func(v reflect.Value) {
		if v.IsZero() {
			unset = append(unset, v)
		} else {
			set = append(set, v)
		}
	})
	// Most fields are unset, but the others are more likely to matter.
	if len(set) > 0 && (len(unset) == 0 || g.IntN(2) == 0) {
		g.mutateValue(oneOf(g, set...))
	} else if len(unset) > 0 {
		g.mutateValue(oneOf(g, unset...))
	}
}

// collectFields calls add for each scalar, pointer and list in v, and descends into one element of
// each list.
func (g *generator) collectFields(v reflect.Value, add func(reflect.Value)) {
	if !v.CanSet() {
		return
	}
	if v.Kind() == reflect.Struct {
		for i := range v.NumField() {
			g.collectFields(v.Field(i), add)
		}
		return
	}
	add(v)
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		g.collectFields(v.Elem(), add)
	case (v.Kind() == reflect.Slice || v.Kind() == reflect.Array) && v.Len() > 0:
		g.collectFields(v.Index(g.IntN(v.Len())), add)
	}
}

func (g *generator) mutateValue(v reflect.Value) {
	switch {
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.CanUint():
		v.SetUint(g.boundaryNumber())
	case v.CanInt():
		v.SetInt(int64(g.boundaryNumber()))
	case v.Kind() == reflect.String:
		v.SetString(g.mutateText(v.String()))
	case v.Kind() == reflect.Pointer && v.IsNil():
		v.Set(reflect.New(v.Type().Elem()))
	case v.Kind() == reflect.Slice && v.Type().Elem() == reflect.TypeFor[byte]():
		v.SetBytes([]byte(g.mutateText(string(v.Bytes()))))
	case v.Kind() == reflect.Slice:
		g.mutateList(v)
	default:
		v.SetZero()
	}
}

func (g *generator) boundaryNumber() uint64 {
	if g.IntN(4) == 0 {
		return g.Uint64N(10)
	}
	return oneOf(g, boundaryNumbers...)
}

func (g *generator) mutateText(text string) string {
	length := favorite(g, "text length", textLengths...)
	switch g.IntN(7) {
	case 0:
		return oneOf(g, hostileTexts...)
	case 1:
		at := g.IntN(len(text) + 1)
		return text[:at] + oneOf(g, hostileTexts...) + text[at:]
	case 2: // replace the last number
		const digits = "0123456789"
		end := strings.LastIndexAny(text, digits) + 1
		return strings.TrimRight(text[:end], digits) + strconv.FormatUint(g.boundaryNumber(), 10) + text[end:]
	case 3: // a long list of the same item
		item := text + oneOf(g, ",", ",", ":", "&", "|", "?")
		return strings.Repeat(item, length/len(item)) + text
	case 4:
		depth := length / 2
		return strings.Repeat("(", depth) + text + strings.Repeat(")", depth)
	default:
		return text + oneOf(g, "", ":") + strings.Repeat(oneOf(g, "x", "0"), length)
	}
}

func (g *generator) mutateList(v reflect.Value) {
	if v.Len() == 0 {
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		if element := v.Index(0); element.Kind() == reflect.Struct {
			g.mutate(element.Addr().Interface())
		} else {
			g.mutateValue(element)
		}
	}
	if g.IntN(4) == 0 {
		v.SetLen(g.IntN(2))
		return
	}
	length := min(favorite(g, "list length", listLengths...), 1+maxMutatedBytes/(1+approximateSize(v)/v.Len()))
	list := reflect.MakeSlice(v.Type(), length, length)
	distinct := g.IntN(2) == 0
	for i := range length {
		element := list.Index(i)
		element.Set(v.Index(i % v.Len()))
		if distinct && element.CanUint() {
			element.SetUint(uint64(i + 1))
		}
	}
	v.Set(list)
}

// approximateSize returns roughly the bytes that v and its contents occupy.
func approximateSize(v reflect.Value) int {
	size := 1
	switch v.Kind() {
	case reflect.String:
		size += v.Len()
	case reflect.Struct:
		for i := range v.NumField() {
			size += approximateSize(v.Field(i))
		}
	case reflect.Pointer:
		size += approximateSize(v.Elem())
	case reflect.Slice:
		if element := v.Type().Elem(); reflect.Zero(element).CanUint() {
			return v.Len() * int(element.Size())
		}
		for i := range v.Len() {
			size += approximateSize(v.Index(i))
		}
	}
	return size
}

// describe formats a value on one line. It omits zero fields and abbreviates long texts and lists.
func describe(value any) string {
	if value == nil {
		return "{}"
	}
	return describeValue(reflect.ValueOf(value))
}

func describeValue(v reflect.Value) string {
	const shownBytes, shownElements = 60, 3
	var parts []string
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return "nil"
		}
		return describeValue(v.Elem())
	case reflect.String:
		if v.Len() > shownBytes {
			return fmt.Sprintf("%q...(%d bytes)", v.String()[:shownBytes], v.Len())
		}
		return strconv.Quote(v.String())
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() && !v.Field(i).IsZero() {
				parts = append(parts, field.Name+":"+describeValue(v.Field(i)))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	case reflect.Slice:
		if v.Type().Elem() == reflect.TypeFor[byte]() {
			return describe(string(v.Bytes()))
		}
		for i := range min(v.Len(), shownElements) {
			parts = append(parts, describeValue(v.Index(i)))
		}
		if v.Len() > shownElements {
			parts = append(parts, fmt.Sprintf("...(%d elements)", v.Len()))
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return fmt.Sprint(v)
}
