package job

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// The fields of Request by who may change them while the job runs. A struct stands for those of its
// fields that are not listed themselves.
const (
	ownerFields    = "Name Comment Extra Mail Requeue IsRequeueExplicit Nice Placement.Switches Placement.SwitchWait"
	operatorFields = "AdminComment SitePriority Licenses"
	fixedFields    = `Account Partitions QOS WCKey Reservation Cluster SubmitLine Size Memory GRES Placement Timing Batch
		Signal Cron Expedite KillOnInvalidDep OOMKillStep NoKill Interactive Holder X11 Reboot QOSByAdmin Options Staging
		Profile HealthTest Recovery Endpoint Container Invocation`
)

// setNonZero changes a zero value.
func setNonZero(t *testing.T, v reflect.Value) {
	switch {
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Array:
		setNonZero(t, v.Index(0))
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	default:
		t.Fatalf("cannot change a value of type %s", v.Type())
	}
}

func TestMayChangeWhileRunning_ClassifiesEveryField(t *testing.T) {
	var next Request
	var check func(v reflect.Value, path, class string)
	check = func(v reflect.Value, path, class string) {
		for _, list := range []string{ownerFields, operatorFields, fixedFields} {
			if slices.Contains(strings.Fields(list), path) {
				class = list
			}
		}
		if v.Kind() == reflect.Struct {
			for i := range v.NumField() {
				check(v.Field(i), strings.TrimPrefix(path+"."+v.Type().Field(i).Name, "."), class)
			}
			return
		}
		if class == "" {
			t.Errorf("decide who may change Request.%s while the job runs, and list it in this file", path)
			return
		}
		setNonZero(t, v)
		defer v.SetZero()
		if got, want := new(Request).MayChangeWhileRunning(&next, false), class == ownerFields; got != want {
			t.Errorf("the owner may change %s: got %t, want %t", path, got, want)
		}
		if got, want := new(Request).MayChangeWhileRunning(&next, true), class != fixedFields; got != want {
			t.Errorf("an operator may change %s: got %t, want %t", path, got, want)
		}
	}
	check(reflect.ValueOf(&next).Elem(), "", "")
}

func TestMayChangeWhileRunning_OwnerReleasesLicenses(t *testing.T) {
	if !(&Request{Licenses: "foo:2"}).MayChangeWhileRunning(&Request{}, false) {
		t.Error("refused")
	}
}
