package placement

import (
	"reflect"
	"testing"

	"muster/gres"
)

// Every field, including nested ones, must change the key.
func TestAppendKey_CoversAllFields(t *testing.T) {
	seen := map[string]string{string(new(Requirements).AppendKey(nil)): "nothing"}
	var req Requirements
	var try func(name string, v reflect.Value)
	try = func(name string, v reflect.Value) {
		switch v.Interface().(type) {
		case gres.Spec:
			v.Set(reflect.ValueOf(gres.Spec{{Name: "gpu", Count: 1}}))
		case []uint32:
			v.Set(reflect.ValueOf([]uint32{7}))
		case *uint32:
			v.Set(reflect.ValueOf(new(uint32(0))))
		default:
			switch {
			case v.Kind() == reflect.Struct:
				for i := range v.NumField() {
					try(name+"."+v.Type().Field(i).Name, v.Field(i))
				}
				return
			case v.Kind() == reflect.Bool:
				v.SetBool(true)
			case v.CanInt():
				v.SetInt(1)
			default:
				v.SetUint(1)
			}
		}
		text := string(req.AppendKey(nil))
		if other, ok := seen[text]; ok {
			t.Errorf("setting %s gives the same key as %s", name, other)
		}
		seen[text] = name
		v.SetZero()
	}
	try("", reflect.ValueOf(&req).Elem())
}

func BenchmarkAppendKey(b *testing.B) {
	req := &Requirements{MinNodes: 2, WholeCores: true, GRES: GRESRequirements{Node: gres.Spec{{Name: "gpu", Count: 8}}}}
	key := make([]byte, 0, 256)
	for b.Loop() {
		req.AppendKey(key)
	}
}
