package why

import (
	"slices"

	"muster/api"
	"muster/job"
)

// Summary is the core of an explanation, which every display of it shows.
type Summary = api.WhySummary

// Summarize returns the cause of a job's state in one sentence, with the evidence and the next steps.
func Summarize(r *api.WhyReply) Summary {
	var s Summary
	switch {
	case r.Ended != nil:
		return *r.Ended
	case r.State == job.Pending:
		s = summarizePending(r)
	default:
		s = summarizeRunning(r)
	}
	switch t := r.Trouble; {
	case t == nil:
	case t.Sentence != "": // it explains any idle GPUs
		evidence := s.Evidence
		s = *t
		s.Evidence = slices.Concat(t.Evidence, evidence)
	default:
		s.Evidence = slices.Concat(t.Evidence, s.Evidence)
		s.NextSteps = slices.Concat(t.NextSteps, s.NextSteps)
		s.Output = t.Output
	}
	for _, line := range r.FailedTasks {
		s.Evidence = append(s.Evidence, "Failed so far: "+line)
	}
	return s
}

// printFindings prints the sentence and the evidence of a summary. Every line of quoted output is indented, so that
// it cannot pass for one of ours, or for a command of a mail program.
func (p *printer) printFindings(s *Summary) {
	p.line("%s", s.Sentence)
	for _, line := range s.Evidence {
		p.line("  %s", line)
	}
	if len(s.Output) > 0 {
		p.line("From its output:")
	}
	for _, line := range s.Output {
		p.line("  | %s", line)
	}
}

func (p *printer) printNextSteps(s *Summary) {
	if len(s.NextSteps) > 0 {
		p.line("What to do:")
	}
	for _, line := range s.NextSteps {
		p.line("  %s", line)
	}
}
