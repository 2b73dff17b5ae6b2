package kubernetes

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
	"go.yaml.in/yaml/v3"

	"muster/conf"
	"muster/internal/version"
	"muster/test/framework/checkout"
	"muster/test/framework/kubernetes"
	"muster/test/install/docs"
)

const chartDir = "packaging/helm/muster"

func readGuide(t *testing.T) []docs.Step {
	t.Helper()
	source, err := os.ReadFile(filepath.Join(checkout.Root(t), "docs/admin/kubernetes.md"))
	if err != nil {
		t.Fatal(err)
	}
	steps, err := docs.Parse(source)
	if err != nil {
		t.Fatal(err)
	}
	return steps
}

// guideValues returns the guide's file with that name.
func guideValues(t *testing.T, name string) string {
	t.Helper()
	steps := readGuide(t)
	i := slices.IndexFunc(steps, func(s docs.Step) bool { return s.Path == name })
	if i < 0 {
		t.Fatalf("the guide has no file %s", name)
	}
	return steps[i].Text
}

// helm runs helm lint or helm template with the guide's values, and more.
func helm(t *testing.T, verb, values string) (string, error) {
	t.Helper()
	base := filepath.Join(t.TempDir(), "values.yaml")
	if err := os.WriteFile(base, []byte(guideValues(t, "values.yaml")), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(kubernetes.Program(t, "helm"), verb, filepath.Join(checkout.Root(t), chartDir), "-f", base, "-f", "-")
	cmd.Stdin = strings.NewReader(values)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// object holds the fields of Kubernetes objects that the tests examine.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Template struct {
			Metadata struct{ Labels map[string]string }
			Spec     struct {
				Affinity struct {
					NodeAffinity map[string]any `yaml:"nodeAffinity"`
					Apart        struct {
						Required []struct {
							TopologyKey string `yaml:"topologyKey"`
						} `yaml:"requiredDuringSchedulingIgnoredDuringExecution"`
					} `yaml:"podAntiAffinity"`
				}
				HasToken   *bool                   `yaml:"automountServiceAccountToken"`
				Account    string                  `yaml:"serviceAccountName"`
				Claims     []struct{ Name string } `yaml:"resourceClaims"`
				Containers []struct {
					Resources struct{ Claims []struct{ Name string } }
				}
				Volumes []struct {
					Secret struct{ Items []struct{ Key string } }
				}
			}
		}
	}
}

func render(t *testing.T, values string) []object {
	t.Helper()
	out, err := helm(t, "template", values)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var objects []object
	for decoder := yaml.NewDecoder(strings.NewReader(out)); ; {
		var o object
		err := decoder.Decode(&o)
		if errors.Is(err, io.EOF) {
			return objects
		}
		if err != nil {
			t.Fatal(err)
		}
		objects = append(objects, o)
	}
}

// renderConfig returns the chart's cluster.toml, which must be valid.
func renderConfig(t *testing.T, values string) map[string]any {
	t.Helper()
	objects := render(t, values)
	text := objects[slices.IndexFunc(objects, func(o object) bool { return o.Data["cluster.toml"] != "" })].Data["cluster.toml"]
	if _, err := conf.Parse("cluster.toml", []byte(text)); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return decodeTOML(t, text)
}

func decodeTOML(t *testing.T, text string) (tables map[string]any) {
	t.Helper()
	if _, err := toml.Decode(text, &tables); err != nil {
		t.Fatal(err)
	}
	return tables
}

func TestChart_PassesLint(t *testing.T) {
	if out, err := helm(t, "lint", guideValues(t, "gpus.yaml")+"metrics: {podMonitor: {enabled: true}}"); err != nil || strings.Contains(out, "[WARNING]") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestChart_HasThisRelease(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(checkout.Root(t), chartDir, "Chart.yaml"))
	if want := fmt.Sprintf("\nversion: %s\nappVersion: %[1]s\n", version.Number); err != nil || !strings.Contains(string(text), want) {
		t.Errorf("Chart.yaml lacks %q: %v", want, err)
	}
}

func TestChart_RejectsBadValues(t *testing.T) {
	for values, want := range map[string]string{
		`image: {repository: ""}`:                            "/image/repository",
		`pool: {}`:                                           "'pool' not allowed",
		`pools: {cpu: {replica: 3}}`:                         "'replica' not allowed",
		`pools: {cpu: {replicas: -1}}`:                       "/pools/cpu/replicas",
		`pools: {Big_One: {}}`:                               "Big_One",
		`pools: {login: {}}`:                                 "pools.login: the name is reserved",
		`pools: {cpu: {resources: {limits: {memory: 2GB}}}}`: "/pools/cpu/resources/limits/memory",
		`fullnameOverride: my.cluster`:                       "my.cluster cannot begin the names of hosts",
		`groups: {root: {gid: 3000}}`:                        "groups.root: a user or another group has its name or gid",
		`users: {bob: {uid: 0}}`:                             "/users/bob/uid",
		`users: {bob: {uid: 2000}}`:                          "users.bob: alice has the uid 2000 too",
		`users: {root: {uid: 2001}}`:                         "users.root: the name belongs to a system account",
		`users: {"a:b": {uid: 2001}}`:                        "a:b",
		`users: {bob: {uid: 2001, sshKeys: [secret]}}`:       "/users/bob/sshKeys/0",
		`groups: {g: {gid: 2000}}`:                           "groups.g: a user or another group has its name or gid",
		`groups: {g: {gid: 3000, members: [bob]}}`:           "groups.g: the member bob is not among the users",
		`sharedVolumes: {data: {mountPath: /data}}`:          "/sharedVolumes/data",
		`login: {podLabels: {a: true}}`:                      "/login/podLabels/a",
		`login: {podLabels: {a: "b c"}}`:                     "/login/podLabels/a",
		`login: {podLabels: {app.kubernetes.io/name: x}}`:    "the chart sets app.kubernetes.io/name itself",
		`pools: {g: {resourceClaims: [{name: a}]}}`:          "name them in resources.claims",
		`pools: {g: {resources: {claims: [{name: a}]}}}`:     "which resourceClaims lacks",
		`pools: {g: {resourceClaims: [{name: a}], resources: {claims: [{name: a}]}}}`: "set gpus",
		`config: {controller: [{name: c1}]}`:                                          "/config/controller",
	} {
		if out, err := helm(t, "template", values); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: got %v, want an error with %q:\n%.500s", values, err, want, out)
		}
	}
}

// Without keep, an upgrade would drop the values that the chart of release 0.1.0 stated.
func TestChart_KeepsTheDefaultsUnlessItsValuesChoose(t *testing.T) {
	for values, want := range map[string]string{"": "keep", "config: {defaults: slurm}": "slurm"} {
		if got := renderConfig(t, values)["defaults"]; got != want {
			t.Errorf("with the values %q, defaults = %v, want %s", values, got, want)
		}
	}
}

func TestChart_WritesValuesAsTOML(t *testing.T) {
	renderConfig(t, guideValues(t, "gpus.yaml"))
	got := renderConfig(t, `
users: {bob: {uid: 20000000, admin: true}}
pools:
  cpu: {replicas: 0}
  gpu: {node: {features: [h100], weight: 2000000, gres: ["gpu:8"], devices: {gpu: "/dev/nvidia[0-7]"}}}
config:
  policy: {administrators: [carol]}
  access: {login_hosts: desk}
extraConfig: |
  [timers]
  node_timeout = "1m"
`)
	want := decodeTOML(t, `
[[node]]
names = "release-name-gpu-[0-0]"
features = ["gpu", "h100"]
weight = 2000000
gres = ["gpu:8"]
devices = {gpu = "/dev/nvidia[0-7]"}
[access]
login_hosts = "release-name-login-[0-0],release-name-prepare,release-name-finish,desk"
[timers]
node_timeout = "1m"
`)
	for key := range want {
		if !reflect.DeepEqual(got[key], want[key]) {
			t.Errorf("%s = %v, want %v", key, got[key], want[key])
		}
	}
	if got := fmt.Sprint(got["policy"].(map[string]any)["administrators"]); got != "[muster-helm carol bob]" {
		t.Errorf("the administrators are %s", got)
	}
}

func TestChart_GivesPodsOnlyTheirCredentials(t *testing.T) {
	for values, ofInstall := range map[string][]string{"": {"token"}, "existingSecret: mine": nil} {
		got := map[string][]string{}
		for _, o := range render(t, values) {
			if o.Kind != "StatefulSet" && o.Kind != "Job" {
				continue
			}
			var credentials []string
			pod := o.Spec.Template.Spec
			if pod.HasToken == nil || *pod.HasToken {
				credentials = append(credentials, "token")
			}
			for _, volume := range pod.Volumes {
				for _, item := range volume.Secret.Items {
					credentials = append(credentials, item.Key)
				}
			}
			got[strings.TrimPrefix(o.Metadata.Name, "release-name-")] = credentials
		}
		want := map[string][]string{
			"controller": {"controller.secret"},
			"cpu":        {"compute.secret"},
			"login":      {"login.secret", "ssh_host_ed25519_key"},
			"install":    ofInstall,
			"prepare":    {"login.secret"},
			"finish":     {"login.secret"},
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("with the values %q, the pods have %v, want %v", values, got, want)
		}
	}
}

func TestChart_CountsRequestedGPUs(t *testing.T) {
	for pool, want := range map[string]int{
		`{}`: 0,
		`{resources: {limits: {nvidia.com/gpu: 8, nvidia.com/hostdev: 4}}}`:               8,
		`{resources: {limits: {nvidia.com/mig-1g.10gb: "2", nvidia.com/mig-2g.20gb: 1}}}`: 3,
		`{resources: {limits: {example.org/npu: 4}}, gpus: 4}`:                            4,
	} {
		out, err := helm(t, "template", "pools: {cpu: "+pool+"}")
		if line := fmt.Sprintf(`MUSTER_GPU_COUNT, value: "%d"`, want); err != nil || !strings.Contains(out, line) {
			t.Errorf("the pool %s lacks %s: %v", pool, line, err)
		}
	}
}

func TestChart_KeepsNodesThatOfferTheirHostApart(t *testing.T) {
	const own = `{affinity: {nodeAffinity: {a: b}, podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone}]}}}`
	for pool, want := range map[string]string{
		`{}`: "kubernetes.io/hostname",
		`{resources: {limits: {cpu: 4, nvidia.com/gpu: 1}}}`: "kubernetes.io/hostname",
		`{resources: {limits: {memory: 4Gi}}}`:               "kubernetes.io/hostname",
		`{resources: {limits: {cpu: 4, memory: 4Gi}}}`:       "",
		own: "zone kubernetes.io/hostname",
	} {
		objects := render(t, "pools: {extra: "+pool+"}")
		affinity := objects[slices.IndexFunc(objects, func(o object) bool { return strings.HasSuffix(o.Metadata.Name, "-extra") })].Spec.Template.Spec.Affinity
		var keys []string
		for _, term := range affinity.Apart.Required {
			keys = append(keys, term.TopologyKey)
		}
		if strings.Join(keys, " ") != want || (affinity.NodeAffinity != nil) != (pool == own) {
			t.Errorf("the pool %s has the affinity %+v, want its pods apart by %q", pool, affinity, want)
		}
	}
}

func TestChart_SetsServiceAccounts(t *testing.T) {
	got := map[string]string{}
	for _, o := range render(t, "pools: {cpu: {serviceAccountName: jobs}}\nlogin: {serviceAccountName: users}\ncontroller: {serviceAccountName: site}") {
		if o.Kind == "StatefulSet" || o.Kind == "Job" {
			got[strings.TrimPrefix(o.Metadata.Name, "release-name-")] = o.Spec.Template.Spec.Account
		}
	}
	if want := map[string]string{"controller": "site", "cpu": "jobs", "login": "users", "install": "release-name-install", "prepare": "", "finish": ""}; !reflect.DeepEqual(got, want) {
		t.Errorf("the service accounts are %v, want %v", got, want)
	}
}

func TestChart_LabelsPods(t *testing.T) {
	const own = `{podLabels: {azure.workload.identity/use: "true"}}`
	var got []string
	for _, o := range render(t, fmt.Sprintf("pools: {cpu: %[1]s, other: {}}\nlogin: %[1]s\ncontroller: %[1]s", own)) {
		if labels := o.Spec.Template.Metadata.Labels; labels["azure.workload.identity/use"] == "true" {
			got = append(got, labels["app.kubernetes.io/name"]+"/"+labels["app.kubernetes.io/component"]+"/"+labels["muster/pool"])
		}
	}
	slices.Sort(got)
	if want := []string{"muster/controller/", "muster/login/", "muster/node/cpu"}; !slices.Equal(got, want) {
		t.Errorf("the pods with the label are %q, want %q", got, want)
	}
}

func TestChart_PassesResourceClaims(t *testing.T) {
	for _, gpus := range []int{0, 8} {
		objects := render(t, fmt.Sprintf("pools: {dra: {gpus: %d, resourceClaims: [{name: a, resourceClaimTemplateName: b}], resources: {claims: [{name: a}]}}}", gpus))
		pod := objects[slices.IndexFunc(objects, func(o object) bool { return strings.HasSuffix(o.Metadata.Name, "-dra") })].Spec.Template.Spec
		if len(pod.Claims) != 1 || !slices.Equal(pod.Containers[0].Resources.Claims, pod.Claims) {
			t.Errorf("the pod has the claims %v and the containers %v, want one claim in both", pod.Claims, pod.Containers)
		}
	}
}

func TestChart_HasNetworkPolicyByDefault(t *testing.T) {
	for values, want := range map[string]bool{"": true, "networkPolicy: {enabled: false}": false} {
		if got := slices.ContainsFunc(render(t, values), func(o object) bool { return o.Kind == "NetworkPolicy" }); got != want {
			t.Errorf("with the values %q, having a NetworkPolicy is %t, want %t", values, got, want)
		}
	}
}
