package placement

import (
	"encoding/binary"
	"reflect"
	"strconv"
)

// AppendKey appends to b an encoding that is equal for two Requirements only if they are equal.
func (req *Requirements) AppendKey(b []byte) []byte {
	return appendValue(b, reflect.ValueOf(req).Elem())
}

// appendValue omits unset fields, so that a field at the end of a struct can be added without invalidating stored promises.
func appendValue(b []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Field(i)
			if isEmpty := field.Kind() == reflect.Slice && field.Len() == 0; !isEmpty && !field.IsZero() {
				b = appendValue(append(b, byte(i+1)), field)
			}
		}
		return append(b, 0)
	case reflect.Slice, reflect.String:
		b = binary.AppendUvarint(b, uint64(v.Len()))
		for i := range v.Len() {
			b = appendValue(b, v.Index(i))
		}
		return b
	case reflect.Pointer:
		return appendValue(b, v.Elem())
	case reflect.Bool:
		return strconv.AppendBool(b, v.Bool())
	case reflect.Int, reflect.Int64:
		return binary.AppendVarint(b, v.Int())
	}
	return binary.AppendUvarint(b, v.Uint())
}
