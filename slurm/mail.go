package slurm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"muster/internal/english"
	"muster/job"
)

// mailAll is the set of events selected by --mail-type=ALL (sbatch(1)).
const mailAll = job.MailInvalidDepend | job.MailBegin | job.MailEnd | job.MailFail | job.MailRequeue | job.MailStageOut

// mailTypes lists the names of the mail events, in the order of scontrol's MailType field.
var mailTypes = []struct {
	word string
	bit  uint32
}{
	{"ARRAY_TASKS", job.MailArrayTasks}, {"INVALID_DEPEND", job.MailInvalidDepend}, {"BEGIN", job.MailBegin}, {"END", job.MailEnd},
	{"FAIL", job.MailFail}, {"REQUEUE", job.MailRequeue}, {"STAGE_OUT", job.MailStageOut}, {"TIME_LIMIT_50", job.MailTimeLimit50},
	{"TIME_LIMIT_80", job.MailTimeLimit80}, {"TIME_LIMIT_90", job.MailTimeLimit90}, {"TIME_LIMIT", job.MailTimeLimit},
}

// ParseMailTypes parses the comma-separated value of --mail-type into a bit mask. Like Slurm, it
// ignores unknown names as long as at least one is valid.
func ParseMailTypes(text string) (uint32, error) {
	var types uint32
	for word := range strings.SplitSeq(text, ",") {
		switch word = strings.TrimSpace(word); {
		case strings.EqualFold(word, "NONE"):
			return 0, nil
		case strings.EqualFold(word, "ALL"):
			types |= mailAll
		}
		for _, m := range mailTypes {
			if strings.EqualFold(word, m.word) {
				types |= m.bit
			}
		}
	}
	if types == 0 {
		return 0, errors.New("use NONE, BEGIN, END, FAIL, REQUEUE, ALL, INVALID_DEPEND, STAGE_OUT, TIME_LIMIT, TIME_LIMIT_90, _80, _50 or ARRAY_TASKS")
	}
	return types, nil
}

// UnknownMailTypes returns the words that ParseMailTypes skips in a list that has valid ones too, as Slurm does.
func UnknownMailTypes(text string) []string {
	return slices.DeleteFunc(strings.Split(text, ","), func(word string) bool {
		_, err := ParseMailTypes(word)
		return err == nil || strings.TrimSpace(word) == ""
	})
}

// FormatMailTypes formats a mail event mask as scontrol prints it.
func FormatMailTypes(types uint32) string {
	var out []string
	for _, m := range mailTypes {
		if types&m.bit != 0 {
			out = append(out, m.word)
		}
	}
	if len(out) == 0 {
		return "NONE"
	}
	return strings.Join(out, ",")
}

// MailType returns the event's name as used in mail subjects and SLURM_JOB_MAIL_TYPE.
func MailType(e *job.MailEvent) string {
	if e.Recovery != "" {
		return "Recovered"
	}
	switch e.Event {
	case job.MailInvalidDepend:
		return "Invalid dependency"
	case job.MailBegin:
		return "Began"
	case job.MailEnd:
		return "Ended"
	case job.MailFail:
		return "Failed"
	case job.MailRequeue:
		return "Requeued"
	case job.MailTimeLimit:
		return "Reached time limit"
	case job.MailTimeLimit90:
		return "Reached 90% of time limit"
	case job.MailTimeLimit80:
		return "Reached 80% of time limit"
	case job.MailTimeLimit50:
		return "Reached 50% of time limit"
	}
	return "unknown"
}

// MailSubject returns Slurm's subject line for a mail event. Control characters in the job name
// are replaced with question marks.
func MailSubject(e *job.MailEvent) string {
	event := MailType(e)
	if e.Recovery != "" {
		event += ", " + e.Recovery
	}
	name := english.Printable(e.Name)
	switch {
	case e.Summary:
		return fmt.Sprintf("Slurm Array Summary Job_id=%d_* (%d) Name=%s %s%s", e.Array, e.Job, name, event, mailSummary(e))
	case e.Array != 0 && e.Task != job.NoTask:
		return fmt.Sprintf("Slurm Array Task Job_id=%d_%d (%d) Name=%s %s%s%s", e.Array, e.Task, e.Job, name, event, mailTime(e), mailEnd(e))
	}
	return fmt.Sprintf("Slurm Job_id=%d Name=%s %s%s%s", e.Job, name, event, mailTime(e), mailEnd(e))
}

// mailTime returns the part of a subject that gives the job's queued time or run time.
func mailTime(e *job.MailEvent) string {
	switch {
	case !e.HasSeconds:
		return ""
	case e.Event == job.MailBegin:
		return ", Queued time " + MailDuration(e)
	}
	return ", Run time " + MailDuration(e)
}

// MailDuration formats the event's queued time or run time as [D-]HH:MM:SS.
func MailDuration(e *job.MailEvent) string { return string(AppendDuration(nil, int64(e.Seconds))) }

// mailEnd returns the part of a subject that tells how a job ended. The exit code is omitted if
// the job was killed by a signal.
func mailEnd(e *job.MailEvent) string {
	switch {
	case e.Event != job.MailEnd && e.Event != job.MailFail:
		return ""
	case e.MaxStatus%256 != 0:
		return ", " + e.State.String()
	}
	return fmt.Sprintf(", %s, ExitCode %d", e.State, e.MaxStatus/256)
}

// mailSummary returns the part of a subject that tells how the tasks of an array ended.
func mailSummary(e *job.MailEvent) string {
	if e.Event != job.MailEnd && e.Event != job.MailFail {
		return ""
	}
	state := e.State.String()
	if e.MinStatus == 0 && e.MaxStatus > 0 {
		state = "Mixed"
	}
	var text string
	switch {
	case e.MinStatus%256 == 0 && e.MaxStatus%256 == 0:
		text = fmt.Sprintf(", %s, ExitCode [%d-%d]", state, e.MinStatus/256, e.MaxStatus/256)
	case e.MaxStatus%256 != 0:
		text = fmt.Sprintf(", Mixed, MaxSignal [%d]", e.MaxStatus%256)
	default:
		text = fmt.Sprintf(", Mixed, MaxExitCode [%d]", e.MaxStatus/256)
	}
	if e.Requeued {
		text += ", with requeued tasks"
	}
	return text
}

// MailRecipients splits a --mail-user value into the comma-separated recipients that pass
// ValidMailUser and the entries that do not, such as placeholders and unexpanded variables. Blanks
// around an entry and angle brackets around an address are removed.
func MailRecipients(text string) (usable string, skipped []string) {
	var valid []string
	for entry := range strings.SplitSeq(text, ",") {
		entry = strings.TrimSpace(entry)
		address := entry
		if strings.HasPrefix(entry, "<") && strings.HasSuffix(entry, ">") && strings.Contains(entry, "@") {
			address = entry[1 : len(entry)-1]
		}
		switch {
		case entry == "":
		case ValidMailUser(address):
			valid = append(valid, address)
		default:
			skipped = append(skipped, entry)
		}
	}
	return strings.Join(valid, ","), skipped
}

// ValidMailUser reports whether text is safe to pass to a mail program as the recipient. It must
// be a comma-separated list of names or addresses that each start with a letter, digit or
// underscore. Mail programs treat other arguments as options, files to write (/x, +x) or commands
// to run (|x), and would do so as the controller's user. The empty string is valid and means the
// job's user.
func ValidMailUser(text string) bool {
	if text == "" {
		return true
	}
	for recipient := range strings.SplitSeq(text, ",") {
		first, _ := utf8.DecodeRuneInString(recipient)
		if !isLetterOrDigit(first) && first != '_' {
			return false
		}
		if strings.ContainsFunc(recipient, func(r rune) bool { return !isLetterOrDigit(r) && !strings.ContainsRune("@._+-=%'", r) }) {
			return false
		}
	}
	return len(text) <= 1024
}

func isLetterOrDigit(r rune) bool {
	return r != utf8.RuneError && (unicode.IsLetter(r) || unicode.IsDigit(r))
}
