package opt

import (
	"reflect"
	"strings"
	"testing"

	"muster/job"
	"muster/slurm"
)

// containerCase is a submission from the directory /w. srun runs inside job 7.
type containerCase struct {
	program   Program
	directive string
	env       string // NAME=value entries, separated by spaces
	inherited *job.Container
	line      string
}

func (tc containerCase) parse() (*Options, error) {
	in := &Input{Program: tc.program, Dir: "/w", InJob: true}
	o := NewOptions(in)
	o.ReachesSteps = tc.program != Srun
	directives, err := ReadDirectives([]byte("#!/bin/sh\n#SBATCH "+tc.directive+"\n"), "script", false)
	if err != nil {
		return nil, err
	}
	if err := o.Apply(directives.Components[0], FromDirective); err != nil {
		return nil, err
	}
	vars := map[string]string{"SLURM_JOB_ID": "7"}
	for entry := range strings.FieldsSeq(tc.env) {
		name, value, _ := strings.Cut(entry, "=")
		vars[name] = value
	}
	if tc.inherited != nil {
		vars[slurm.ContainerVariable] = EncodeContainer(tc.inherited)
	}
	err = o.ApplyEnvironment(func(name string) (string, bool) {
		value, ok := vars[name]
		return value, ok
	})
	if err != nil {
		return nil, err
	}
	given, _, err := Getopt(strings.Fields(tc.line), in.Flags(), true)
	if err != nil {
		return nil, err
	}
	if err := o.Apply(given, FromCommandLine); err != nil {
		return nil, err
	}
	return o, o.Finish()
}

func (tc containerCase) check(t *testing.T, want *job.Container) {
	t.Helper()
	o, err := tc.parse()
	if err != nil {
		t.Errorf("%+v: %v", tc, err)
	} else if !reflect.DeepEqual(o.Job.Container, want) {
		t.Errorf("%+v:\ngot  %+v\nwant %+v", tc, o.Job.Container, want)
	}
}

// Verifies: sbatch option container container-image container-mounts container-workdir container-name container-save container-env container-unshare container-mount-home no-container-mount-home container-remap-root no-container-remap-root container-entrypoint no-container-entrypoint container-entrypoint-log container-writable container-readonly
// Verifies: salloc option container container-image container-mounts container-workdir container-name container-save container-env container-unshare container-mount-home no-container-mount-home container-remap-root no-container-remap-root container-entrypoint no-container-entrypoint container-entrypoint-log container-writable container-readonly
// Verifies: srun option container container-image container-mounts container-workdir container-name container-save container-env container-unshare container-mount-home no-container-mount-home container-remap-root no-container-remap-root container-entrypoint no-container-entrypoint container-entrypoint-log container-writable container-readonly
func TestContainerOptions(t *testing.T) {
	for line, want := range map[string]*job.Container{
		"":                                       nil,
		"--container=b":                          {Bundle: "/w/b"},
		"--container-image alpine:3":             {Image: "alpine:3"},
		"--container-image=./root -D sub":        {Image: "/w/sub/root"},
		"--container-image=images/a+b.sqsh":      {Image: "/w/images/a+b.sqsh"},
		"--container-image=docker://a.sqsh":      {Image: "docker://a.sqsh"},
		"--container-name=n:no_exec":             {Name: "n", NameMode: job.NameNoExec},
		"--container-name=n --container-name=n":  {Name: "n"},
		"--container-name=n --container-mounts=": {Name: "n"},
		"--container-name=n --container-mounts=/a,./b,.,../up,/c:./d/:ro+rprivate, --container-mounts=/a,tmpfs:/t:size=1g,umount:/u": {
			Name: "n", Mounts: []job.ContainerMount{
				{Source: "/a", Target: "/a"}, {Source: "/w/b", Target: "/b"}, {Source: "/w", Target: "/w"}, {Source: "/up", Target: "/up"},
				{Source: "/c", Target: "/d", Flags: []string{"ro", "rprivate"}},
				{Source: "tmpfs", Target: "/t", Flags: []string{"size=1g"}}, {Source: "umount", Target: "/u"},
			}},
		"--container-name=n --container-workdir=/x --container-save=s.sqsh --container-env=A,B=1 --container-env C --container-unshare=net,uts --container-unshare=ipc": {
			Name: "n", WorkDir: "/x", Save: "/w/s.sqsh", Env: []string{"A", "B", "C"}, UnshareNet: true, UnshareIPC: true, UnshareUTS: true},
		"--container-name=n --container-mount-home --container-remap-root --container-entrypoint --container-entrypoint-log --container-writable": {
			Name: "n", MountHome: job.Yes, RemapRoot: job.Yes, Entrypoint: job.Yes, EntrypointLog: true, Writable: job.Yes},
		"--container-name=n --no-container-mount-home --no-container-remap-root --no-container-entrypoint --container-readonly": {
			Name: "n", MountHome: job.No, RemapRoot: job.No, Entrypoint: job.No, Writable: job.No},
	} {
		for _, p := range []Program{Sbatch, Salloc, Srun} {
			containerCase{program: p, line: line}.check(t, want)
		}
	}
}

// Verifies: sbatch variable SBATCH_CONTAINER
// Verifies: salloc variable SALLOC_CONTAINER
// Verifies: srun variable SRUN_CONTAINER
func TestContainerOptions_Sources(t *testing.T) {
	const image = "registry.example.com#team/img:1"
	mounts := func(dir string) []job.ContainerMount { return []job.ContainerMount{{Source: dir, Target: dir}} }
	parent := &job.Container{Image: "parent", Name: "n", Mounts: mounts("/a"), Writable: job.No}
	for tc, want := range map[containerCase]*job.Container{
		{program: Sbatch, directive: `--container-image registry.example.com\#team/img:1`}:                      {Image: image},
		{program: Sbatch, directive: `--container-image="` + image + `" --container-mounts=""`}:                 {Image: image},
		{program: Sbatch, directive: `--container-image '` + image + `' # comment`}:                             {Image: image},
		{program: Sbatch, directive: "--container-image=a --container-readonly", line: "--container-writable"}:  {Image: "a", Writable: job.Yes},
		{program: Sbatch, directive: "--container-name=n --container-mounts=/a", line: "--container-mounts=/b"}: {Name: "n", Mounts: mounts("/b")},
		{program: Sbatch, directive: "--container-image=a", env: "PYXIS_CONTAINER_IMAGE=b"}:                     {Image: "a"},

		{program: Srun, env: "PYXIS_CONTAINER_IMAGE=./a PYXIS_CONTAINER_READONLY=1 PYXIS_CONTAINER_MOUNT_HOME=0"}: {Image: "/w/a", Writable: job.No, MountHome: job.No},
		{program: Srun, env: "PYXIS_CONTAINER_NAME=n PYXIS_CONTAINER_READONLY=1", line: "--container-writable"}:   {Name: "n", Writable: job.Yes},
		{program: Srun, env: "PYXIS_CONTAINER_MOUNTS=/a"}:                                                         nil,
		{program: Srun, env: "PYXIS_CONTAINER_MOUNTS=/a", line: "--container=/b"}:                                 {Bundle: "/b"},

		{program: Sbatch, env: "SBATCH_CONTAINER=/b"}:                          {Bundle: "/b"},
		{program: Salloc, env: "SALLOC_CONTAINER=/b"}:                          {Bundle: "/b"},
		{program: Srun, env: "SRUN_CONTAINER=/b"}:                              {Bundle: "/b"},
		{program: Srun, env: "SRUN_CONTAINER=/b", line: "--container-image=a"}: {Image: "a"},
		{program: Srun, env: "SLURM_CONTAINER=/b"}:                             nil,

		{program: Srun, inherited: parent}:                                                        parent,
		{program: Srun, inherited: parent, line: "--jobid=7"}:                                     parent,
		{program: Srun, inherited: parent, env: "PYXIS_CONTAINER_IMAGE=a PYXIS_CONTAINER_SAVE=s"}: parent,
		{program: Srun, inherited: parent, line: "--container-image=a"}:                           {Image: "a", Mounts: mounts("/a"), Writable: job.No},
		{program: Srun, inherited: parent, line: "--container-mounts=/b --container-writable"}:    {Image: "parent", Name: "n", Mounts: mounts("/b"), Writable: job.Yes},
		{program: Srun, inherited: parent, line: "--container=/b"}:                                {Bundle: "/b"},
		{program: Srun, inherited: parent, line: "--jobid=8"}:                                     nil,
		{program: Sbatch, inherited: parent}:                                                      nil,
		{program: Salloc, inherited: parent}:                                                      nil,
	} {
		tc.check(t, want)
	}
}

func TestContainerOptions_Errors(t *testing.T) {
	const image = "--container-image=a "
	for _, tc := range []struct{ env, line, want string }{
		{"", "--container-image=", "--container-image: the value is empty"},
		{"", "--container-image=u:secret@registry.example.com#a", "contains a password"},
		{"", "--container=", "--container: the value is empty"},
		{"PYXIS_CONTAINER_IMAGE=", "", "PYXIS_CONTAINER_IMAGE: the value is empty"},
		{"PYXIS_CONTAINER_WRITABLE=maybe", image, "want 1 or 0"},
		{"MUSTER_JOB_CONTAINER=!", "", "is damaged"},
		{"", image + "--container-image=b", "given twice"},
		{"", image + "--container=/b", "--container excludes"},
		{"", image + "--container-writable --container-readonly", "--container-writable and --container-readonly are mutually exclusive"},
		{"", image + "--container-name=a/b", "single path element"},
		{"", image + "--container-name=..", "single path element"},
		{"", image + "--container-name=" + strings.Repeat("n", 129), "longer than 128 bytes"},
		{"", image + "--container-name=n:attach", "want NAME["},
		{"", "--container-name=n:create", "needs --container-image"},
		{"", image + "--container-mounts=/a:", "want SRC"},
		{"", image + "--container-mounts=data:/data", "invalid source"},
		{"", image + "--container-mounts=/a:data", "invalid target"},
		{"", image + "--container-mounts=/a:/b/../../c", "outside the container"},
		{"", image + "--container-mounts=tmpfs:/b:big", "unknown flag"},
		{"", image + "--container-save=./", "is a directory"},
		{"", image + "--container-env=A,", "not a variable name"},
		{"", image + "--container-unshare=pid", "unknown namespace"},
	} {
		_, err := containerCase{program: Srun, env: tc.env, line: tc.line}.parse()
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s %s: got error %v, want %q", tc.env, tc.line, err, tc.want)
		}
	}
}

// pyxis runs these commands.
func TestContainerOptions_Warnings(t *testing.T) {
	for _, tc := range []struct {
		line, warning string
		want          *job.Container
	}{
		{"--container-mounts=/a", "ignoring --container-mounts because", nil},
		{"--no-container-mount-home", "ignoring --no-container-mount-home because", nil},
		{"--container-image=a --bcast", "--bcast copies the program to the host", &job.Container{Image: "a"}},
		{"--container-image=a --container-mounts=/a:/b:ro+z", `unknown flag "z"`,
			&job.Container{Image: "a", Mounts: []job.ContainerMount{{Source: "/a", Target: "/b", Flags: []string{"ro"}}}}},
	} {
		c := containerCase{program: Srun, line: tc.line}
		c.check(t, tc.want)
		if o, err := c.parse(); err != nil || len(o.Warnings) != 1 || !strings.Contains(o.Warnings[0], tc.warning) {
			t.Errorf("%s: got error %v and warnings %q, want %q", tc.line, err, o.Warnings, tc.warning)
		}
	}
}

func TestContainerOptions_OfJobOnHostReachItsSteps(t *testing.T) {
	o, err := containerCase{program: Sbatch, line: "--container-mounts=/a:/b --container-readonly --container-workdir=/b"}.parse()
	if err != nil || o.Job.Container != nil || len(o.Warnings) > 0 {
		t.Fatalf("got %+v, %v; want a job on the host without warnings", o, err)
	}
	step := containerCase{program: Srun, env: strings.Join(o.ExtraEnv, " ")}
	step.check(t, nil)
	step.line = "--container-image=a --container-workdir=/c"
	step.check(t, &job.Container{Image: "a", WorkDir: "/c", Writable: job.No, Mounts: []job.ContainerMount{{Source: "/a", Target: "/b"}}})
}
