package sbatch

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
	"muster/slurm/opt"
)

// GPUChoice changes the number or the type of a job's GPUs, whichever options request them. The zero value changes nothing.
type GPUChoice struct {
	PerNode *int   // replaces every count of GPUs, unless it is nil
	Type    string // as in --gres without a count, such as gpu:h100 or npu; "" keeps the type
}

// options returns the arguments of sbatch that apply c to a component with the unfinished options o. They are stored with the job
// and cancel its other counts, so that a rerun asks for the same.
func (c GPUChoice) options(o *opt.Options) ([]string, error) {
	chosen, err := c.kind(o)
	if err != nil {
		return nil, err
	}
	g := &o.Job.GRES
	var args []string
	keepsCount := false
	for _, level := range []struct {
		option string
		spec   gres.Spec
	}{{"--gpus=", g.PerJob}, {"--gpus-per-socket=", g.PerSocket}, {"--gpus-per-task=", g.PerTask}} {
		switch chosen.Count = level.spec.Count(gres.GPU); {
		case chosen.Count == 0:
		case c.PerNode != nil:
			args = append(args, level.option+"0")
		case chosen.Name != gres.GPU:
			return nil, fmt.Errorf("%s%d cannot ask for %s; give the number of GPUs per node as well", level.option, chosen.Count, c.Type)
		default:
			args = append(args, level.option+formatGPUs(chosen))
			keepsCount = true
		}
	}

	others := slices.DeleteFunc(slices.Clone(g.PerNode), func(item gres.Item) bool { return item.Name == gres.GPU || item.Name == chosen.Name })
	chosen.Count = max(g.PerNode.Count(gres.GPU), g.PerNode.Count(chosen.Name))
	switch {
	case c.PerNode != nil:
		chosen.Count = uint64(*c.PerNode)
	case chosen.Count == 0 && keepsCount:
		return args, nil
	case chosen.Count == 0:
		chosen.Count = 1
	}
	// The script's spelling is kept, because --gpus-per-node reaches its steps, where it conflicts with --gres.
	hasPerNode := o.SetFrom("gpus-per-node") != opt.Unset
	if chosen.Name == gres.GPU && (hasPerNode || g.PerNode.Count(gres.GPU) == 0) {
		return append(args, "--gpus-per-node="+formatGPUs(chosen)), nil
	}
	var items []string
	for _, item := range append(others, chosen) {
		items = append(items, item.Name+":"+formatGPUs(item))
	}
	args = append(args, "--gres="+strings.Join(items, ","))
	if hasPerNode {
		args = append(args, "--gpus-per-node=0")
	}
	return args, nil
}

// kind returns the name and the type of the GPUs that the component is to have.
func (c GPUChoice) kind(o *opt.Options) (gres.Item, error) {
	if c.Type != "" {
		spec, err := gres.ParseSpec(c.Type + ":1")
		if err != nil || len(spec) != 1 || strings.Trim(spec[0].Type, "0123456789") == "" && strings.Contains(c.Type, ":") {
			return gres.Item{}, fmt.Errorf("invalid GPU type %.80q: use the form of --gres without a count, such as gpu:h100", c.Type)
		}
		return spec[0], nil
	}
	g := &o.Job.GRES
	kind := gres.Item{Name: gres.GPU}
	for _, item := range slices.Concat(g.PerNode, g.PerJob, g.PerSocket, g.PerTask) {
		switch {
		case item.Name != gres.GPU || item.Type == "" || *c.PerNode == 0:
		case kind.Type != "" && kind.Type != item.Type:
			return gres.Item{}, errors.New("the job asks for several types of GPUs; choose the type as well as the number")
		default:
			kind.Type = item.Type
		}
	}
	return kind, nil
}

// formatGPUs returns [TYPE:]COUNT.
func formatGPUs(item gres.Item) string {
	return strings.TrimPrefix(item.Type+":"+strconv.FormatUint(item.Count, 10), ":")
}
