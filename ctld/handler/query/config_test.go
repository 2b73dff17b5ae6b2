package query

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/conf/settings"
	"muster/slurm/dataparser"
)

// Every parameter that scontrol show config prints has the same value with --json.
func TestConfig_JSONAgreesWithText(t *testing.T) {
	c := newCore(t)
	c.reconfigure(t, func(x *settings.Cluster) {
		x.Policy.Requeueing.RequeueExit = []uint32{1, 2, 9}
		x.Policy.Priority.FavorSmall = true
	})
	var reply api.ConfigReply
	if err := c.call(t, 1, api.MethodConfig, &api.NameQuery{}, &reply); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	w := dataparser.NewWriter(&out, false)
	dataparser.WriteConfig(w, &reply)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	var document struct {
		Conf map[string]any `json:"slurm_conf"`
	}
	decoder := json.NewDecoder(&out)
	decoder.UseNumber()
	if err := decoder.Decode(&document); err != nil {
		t.Fatal(err)
	}
	compared := 0
	for _, p := range reply.Pairs {
		firstWord, _, _ := strings.Cut(p.Value, " ")
		isEmpty := slices.Contains([]string{"", "(null)", "none", "NONE"}, p.Value)
		var agrees bool
		switch v := document.Conf[p.Key].(type) {
		case json.Number:
			agrees = v.String() == firstWord || isEmpty && v == "0"
		case bool:
			agrees = v == (p.Value == "1" || p.Value == "yes")
		case string:
			agrees = v == p.Value || isEmpty && v == "" || strings.HasPrefix(p.Value, v+"(")
		case []any:
			agrees = strings.ReplaceAll(fmt.Sprint(v), " ", ",") == "["+p.Value+"]" || isEmpty && len(v) == 0
		default:
			continue
		}
		compared++
		if !agrees {
			t.Errorf("%s is %q as text and %v as JSON", p.Key, p.Value, document.Conf[p.Key])
		}
	}
	if compared < 150 {
		t.Errorf("only %d parameters were compared", compared)
	}
}
