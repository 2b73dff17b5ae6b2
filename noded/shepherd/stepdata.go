package shepherd

import (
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
		req.Step.Env = TerminateEnv(req.Step.Env)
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

// TerminateEnv returns an environment whose last entry ends with a NUL byte, like the others.
func TerminateEnv(env []byte) []byte {
	if len(env) == 0 || env[len(env)-1] == 0 {
		return env
	}
	return append(slices.Clip(env), 0)
}
