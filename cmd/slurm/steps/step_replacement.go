package steps

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"muster/api"
	"muster/job"
)

// equipReplacements gives the step's replacement nodes what earlier commands of the script have put on the other nodes:
// the files of sbcast, and the step's named container. It does so with hidden steps, so everything runs as the user.
//
// A failure is only reported. The step may not need the file, and if a node has failed, the step is restarted as usual.
func (s *stepRunner) equipReplacements() {
	hasCopied := false
	for i := range s.grant.Nodes {
		if n := &s.grant.Nodes[i]; n.MissedBroadcasts != 0 {
			s.repeatBroadcasts(n)
			hasCopied = true
		}
	}
	hasReplacement := slices.ContainsFunc(s.grant.Nodes, func(n api.GrantNode) bool { return n.IsReplacement })
	if c := s.cmd.opts.Job.Container; hasReplacement && c != nil && c.Name != "" && c.NameMode != job.NameCreate {
		copied, err := s.copyContainer(c.Name)
		if err != nil {
			s.cmd.In.Errorf("%v", err)
		}
		hasCopied = hasCopied || copied
	}
	if !hasCopied {
		return
	}
	request := &api.RecordBroadcastRequest{Job: s.grant.Job, CaughtUp: s.grant.Step}
	if err := api.MethodRecordBroadcast.Invoke(s.cmd.Client, request, &api.Empty{}); err != nil {
		s.cmd.In.Errorf("Unable to record the copies to replacement nodes, so the next step repeats them: %v", err)
	}
}

// repeatBroadcasts sends a node the files that it has missed.
func (s *stepRunner) repeatBroadcasts(n *api.GrantNode) {
	in := s.cmd.In
	for i, sent := range s.grant.Broadcasts {
		if n.MissedBroadcasts&(1<<i) == 0 {
			continue
		}
		if sent.Source == "" {
			in.Errorf("Node %s does not get %q, which was sent from %s; run sbcast again", n.Name, sent.Dest, sent.Host)
			continue
		}
		b := &sbcastCommand{cmd: newHiddenCommand(in, nil), force: true, preserve: sent.Preserve, sendLibs: sent.SendLibs, exclude: sent.Exclude}
		source, dest := locateBroadcast(&sent, in.Env("SLURMD_NODENAME"))
		b.createsDirs = true
		if source == "" {
			in.Errorf("Node %s does not get %s: its source %s has changed or is not on this host; run sbcast again", n.Name, sent.Dest, sent.Source)
		} else if b.send(api.NewCopyRequest(s.grant.Job, []string{n.Name}), source, dest) != 0 {
			in.Errorf("Unable to copy %s to the replacement node %s; run sbcast again", source, n.Name)
		}
	}
}

// locateBroadcast returns a file with the content of a broadcast, or "" if there is none, and its destination. localNode is
// the job's node on which srun runs, or "". Its copy is preferred: on a shared file system, the job may have updated it.
func locateBroadcast(b *job.Broadcast, localNode string) (source, dest string) {
	dest = b.Dest
	if localNode != "" && (len(b.Nodes) == 0 || slices.Contains(b.Nodes, localNode)) {
		dest = localDest(b)
		if _, err := os.Stat(dest); err == nil && !b.SendLibs { // libraries may be found relative to the source
			return dest, dest
		}
	}
	if info, err := os.Stat(b.Source); err == nil && info.Size() == b.Size && info.ModTime().UnixNano() == b.ModTime {
		return b.Source, dest
	}
	return "", dest
}

// copyContainer copies a named container to the replacement nodes that lack it. If no node has it, the step creates it
// or fails as usual.
func (s *stepRunner) copyContainer(name string) (copied bool, err error) {
	run := func(program string, stdin io.Reader, stdout io.Writer, nodes ...string) bool {
		return newHiddenCommand(s.cmd.In, stdin, program, name).runHiddenTo(api.NewCopyRequest(s.grant.Job, nodes), stdout) == 0
	}
	var replacements, others []string
	for _, n := range s.grant.Nodes {
		if n.IsReplacement {
			replacements = append(replacements, n.Name)
		} else {
			others = append(others, n.Name)
		}
	}
	if len(others) == 0 && s.grant.Survivor != "" {
		others = append(others, s.grant.Survivor)
	}
	candidates := slices.Concat(others, replacements)
	var found strings.Builder
	if !run(api.FindContainerProgram, strings.NewReader(""), &found, candidates...) {
		return false, fmt.Errorf("Unable to find out which nodes have container %q", name)
	}
	holders := strings.Fields(found.String())
	isHolder := func(node string) bool { return slices.Contains(holders, node) }
	from := slices.IndexFunc(candidates, isHolder)
	lacking := slices.DeleteFunc(replacements, isHolder)
	if from < 0 || len(lacking) == 0 {
		return false, nil
	}
	s.cmd.infof("Copying container %q from %s to %s", name, candidates[from], strings.Join(lacking, ","))
	failure := fmt.Errorf("Unable to copy container %q from node %s", name, candidates[from])
	archive, w := io.Pipe()
	defer archive.Close()
	go func() {
		if !run(api.ExportContainerProgram, strings.NewReader(""), w, candidates[from]) {
			w.CloseWithError(failure) // kills the import
		}
		w.Close()
	}()
	if !run(api.ImportContainerProgram, archive, io.Discard, lacking...) {
		return false, failure
	}
	return true, nil
}
