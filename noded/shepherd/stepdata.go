package shepherd

import (
	"bytes"
	"slices"
)

// stepDataTable holds the StepData that has been sent on one connection. Both ends keep one and
// apply the same requests to it, so the client knows which data the server has.
type stepDataTable map[Key]*StepData

// stepDataKey returns the key shared by the tasks, epilogs and helpers of k's step.
func (k Key) stepDataKey() Key { return Key{Job: k.Job, Attempt: k.Attempt, Step: k.Step} }

// newLaunch returns the request that launches s, with the step's data unless the server has it.
func (t stepDataTable) newLaunch(s *Spec) *Request {
	req := &Request{Launch: s}
	if k := s.Key.stepDataKey(); s.Step != nil && t[k] == nil {
		t[k] = s.Step
		req.Step = s.Step
	}
	return req
}

// resolve applies a received request to the table and completes its Spec.
func (t stepDataTable) resolve(req *Request) {
	t.forget(req.Ack)
	if req.Launch == nil {
		return
	}
	k := req.Launch.Key.stepDataKey()
	if req.Step != nil {
		req.Step.Env = terminated(req.Step.Env)
		t[k] = req.Step
	}
	req.Launch.Step = t[k]
}

// forget drops the data of the steps whose tasks are acknowledged.
func (t stepDataTable) forget(acked []Key) {
	for _, k := range acked {
		if k.Epilog == 0 {
			delete(t, k.stepDataKey())
		}
	}
}

// terminated returns an environment whose last entry ends with a NUL byte, like the others.
func terminated(env []byte) []byte {
	if len(env) == 0 || env[len(env)-1] == 0 {
		return env
	}
	return append(slices.Clip(env), 0)
}

// stepEnv returns the environment that the process shares with its step, or nil.
func (s *Spec) stepEnv() []byte {
	if s.Step == nil {
		return nil
	}
	return s.Step.Env
}

// argv returns the complete argument list of the process.
func (s *Spec) argv() []string {
	if !s.StepArgs {
		return s.Args
	}
	return slices.Concat(s.Args, s.Step.Args)
}

// envp returns the complete environment of the process as C strings, ending with pidEnvEntry. They
// point into the step's environment instead of copying it.
func (s *Spec) envp() []*byte {
	own := terminated(s.Env)
	overridden := map[string]bool{PIDVariable: true}
	if s.Step != nil {
		for _, name := range s.Unset {
			overridden[name] = true
		}
		for entry := range bytes.SplitSeq(own, []byte{0}) {
			overridden[string(envName(entry))] = true
		}
	}
	var list []*byte
	for entry := range bytes.SplitSeq(s.stepEnv(), []byte{0}) {
		if len(entry) > 0 && !overridden[string(envName(entry))] {
			list = append(list, &entry[0])
		}
	}
	for entry := range bytes.SplitSeq(own, []byte{0}) {
		if len(entry) > 0 {
			list = append(list, &entry[0])
		}
	}
	pidEntry := []byte(pidEnvEntry + "\x00")
	return append(list, &pidEntry[0])
}

func envName(entry []byte) []byte {
	name, _, _ := bytes.Cut(entry, []byte("="))
	return name
}
