package state

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"muster/test/framework/entrylog"
)

// A test sets only the fields that it is about, and sends its commands in one order. Variations of its logs also pin the
// other fields, late and lost commands, and the audit records.
const (
	variationsPerSource = 12
	maxVariedEntries    = 80
	// One entry in changeInterval gets each kind of change. More would leave few later commands valid.
	changeInterval = 8
)

// vary returns a random variation of a log. It ends before any command that is too malformed to apply.
func vary(random *rand.Rand, entries entrylog.Log) (varied entrylog.Log, err error) {
	entries = slices.Clone(entries[:min(len(entries), maxVariedEntries)])
	for range 1 + len(entries)/changeInterval {
		from := random.IntN(len(entries))
		entries = slices.Insert(entries, from+random.IntN(len(entries)-from)+1, entries[from])
	}
	m := New()
	isAudited := random.IntN(4) == 0
	for i, data := range entries {
		e, err := DecodeEntry(data)
		if err != nil {
			return nil, err
		}
		if random.IntN(changeInterval*changeInterval) == 0 {
			e.Now = e.Now.Add(time.Hour)
			e.AfterOutage = random.IntN(2) == 0
		}
		for k := range e.Commands {
			envelope := &e.Commands[k]
			if isAudited {
				envelope.AuditText = "audited"
			}
			if random.IntN(changeInterval) == 0 {
				c, err := envelope.Decode()
				if err != nil {
					return nil, err
				}
				fillSomeZeros(random, reflect.ValueOf(c))
				envelope.Body, _ = encodeCommand(c)
			}
		}
		data = e.Encode(nil)
		if !canApply(m, uint64(i+1), e) {
			break
		}
		varied = append(varied, data)
	}
	return varied, nil
}

// canApply applies e, and reports whether that worked. Some commands rely on checks by their senders.
func canApply(m *Machine, index uint64, e *Entry) (ok bool) {
	defer func() { ok = recover() == nil && ok }()
	_, err := m.Apply(index, e)
	return err == nil
}

// fillSomeZeros gives small values to some of the unset fields below v.
func fillSomeZeros(random *rand.Rand, v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				fillSomeZeros(random, value)
			}
		}
	case kind == reflect.Pointer && !v.IsNil():
		fillSomeZeros(random, v.Elem())
	case kind == reflect.Slice && v.Len() > 0:
		fillSomeZeros(random, v.Index(random.IntN(v.Len())))
	case !v.IsZero() || random.IntN(changeInterval) > 0:
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillSomeZeros(random, v.Elem())
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.String:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		v.Index(0).SetString("n1")
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString("n1")
	case v.CanInt():
		v.SetInt(1 + random.Int64N(2))
	case v.CanUint():
		v.SetUint(1 + random.Uint64N(2))
	}
}
