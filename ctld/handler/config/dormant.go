package config

import (
	"errors"
	"slices"
	"strings"

	"muster/conf"
	"muster/conf/dormant"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/state"
)

// maxDormantNotes bounds the notes about settings without effect. A cluster may have thousands of associations.
const maxDormantNotes = 10

// checkDormant refuses the settings without effect that the file adds, and notes the others. A file that the cluster has
// accepted before can always be applied again. next is the cluster with the file applied.
func (p *preview) checkDormant(before *conf.File, next *state.Snapshot) error {
	registry := p.snap.Registry()
	was, will := service.Prerequisites(p.snap, registry), service.Prerequisites(next, registry)
	known := slices.Concat(settingsOf(before), was.InFile())
	fromKeys := settingsOf(p.after)
	inFile := dormant.Added(nil, slices.Concat(fromKeys, will.InFile()))

	isImport := p.after.Cluster.Defaults == settings.SlurmDefaults && before.Cluster.Defaults != settings.SlurmDefaults
	mayRefuse := p.snap.Version() >= 2 && !p.isUndo && !isImport
	var refused []string
	for _, s := range dormant.Added(known, inFile) {
		// A cluster with Slurm's defaults gets its accounts after its file.
		isTypo := s.Cause == dormant.NeedsName && !registry.IsUnchanged()
		isStrict := p.after.Cluster.Policy.EnforceDefined && s.Cause != dormant.NeedsNodes
		if mayRefuse && (isStrict || isTypo || slices.Contains(fromKeys, s)) {
			refused = append(refused, s.String()+"; "+dormant.Remedy)
		}
	}
	if len(refused) > 0 {
		return errors.New(strings.Join(refused, "\n"))
	}

	noted := append(inFile, dormant.Added(was.InRegistry(), will.InRegistry())...)
	for _, s := range noted[:min(len(noted), maxDormantNotes)] {
		p.notes = append(p.notes, s.String())
	}
	if more := len(noted) - maxDormantNotes; more > 0 {
		p.notes = append(p.notes, "muster doctor will list "+english.Count(more, "more setting")+" without effect")
	}
	return nil
}

func settingsOf(f *conf.File) (list []dormant.Setting) {
	for _, k := range f.Dormant {
		list = append(list, k.Setting)
	}
	return list
}
