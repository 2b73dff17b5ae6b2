package docs

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/text"

	"muster/internal/hostlist"
)

// Action selects how a step uses its text. The values are the names of the directives.
type Action string

// The actions of a step.
const (
	Run    Action = "run"    // Run the text with bash.
	Append Action = "append" // Append the text to the file at Path.
	Merge  Action = "merge"  // Merge the text into the TOML file at Path.
	Check  Action = "check"  // Validate the text as a part of cluster.toml.
	Cron   Action = "cron"   // Have cron run the text as a file in /etc/cron.d.
	Skip   Action = "skip"   // Do nothing; the text is the reason.

	// Unmarked is a block that does not say how to run it.
	Unmarked Action = "unmarked"
)

// Step is one command of a console block, or a whole block of another kind.
type Step struct {
	Line   int // in the page, from 1
	Action Action
	Text   string
	Hosts  []string
	User   string
	Path   string

	// The remaining fields apply to Run.
	Input  string           // the answer to the prompt for a token
	Output []string         // expected lines; nil if the output is not compared
	Varies []*regexp.Regexp // parts of the output that differ between runs
	Fails  bool             // the exit status must not be 0
	Retry  bool             // repeat the command until it passes
}

var (
	promptPattern    = regexp.MustCompile(`^(?:(\w+)@([\w\[\],-]+)\$|([\w\[\],-]+)#|\$)(?: (.*))?$`)
	directivePattern = regexp.MustCompile(`(?s)^<!-- test: (\S+)(.*?)-->$`)
)

// parser collects the steps of one page.
type parser struct {
	steps []Step
	// defaultHosts and defaultUser run sh blocks and commands with the bare prompt "$".
	defaultHosts []string
	defaultUser  string
	// next holds the directives that apply to the next code block, and is nil without any.
	next *Step
}

// Parse returns the steps of a Markdown page in order. It fails if a directive is invalid or has no
// block.
func Parse(source []byte) ([]Step, error) {
	var p parser
	document := goldmark.DefaultParser().Parse(text.NewReader(source))
	err := ast.Walk(document, func(node ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering || node.Type() != ast.TypeBlock || node.Lines().Len() == 0 {
			return ast.WalkContinue, nil
		}
		line := 1 + strings.Count(string(source[:node.Lines().At(0).Start]), "\n")
		if err := p.addNode(node, source, line); err != nil {
			return ast.WalkStop, fmt.Errorf("line %d: %w", line, err)
		}
		return ast.WalkContinue, nil
	})
	if err != nil {
		return nil, err
	}
	if p.next != nil {
		return nil, errors.New("the last directive is not followed by a code block")
	}
	return p.steps, nil
}

func (p *parser) addNode(node ast.Node, source []byte, line int) error {
	content := string(node.Lines().Value(source))
	switch node := node.(type) {
	case *ast.FencedCodeBlock:
		return p.addBlock(string(node.Language(source)), content, line)
	case *ast.CodeBlock:
		return p.addBlock("", content, line)
	case *ast.HTMLBlock:
		if node.HasClosure() {
			content += string(node.ClosureLine.Value(source))
		}
		if match := directivePattern.FindStringSubmatch(strings.TrimSpace(content)); match != nil {
			return p.addDirective(match[1], strings.TrimSpace(match[2]), line)
		}
	}
	if p.next != nil {
		return errors.New("the preceding directive is not followed by a code block")
	}
	return nil
}

func (p *parser) addDirective(name, argument string, line int) error {
	var err error
	switch name {
	case "run":
		if !p.beginsWithPrompt(argument) {
			return errors.New("run needs commands with prompts such as c1# or alice@login1$")
		}
		return p.addBlock("console", argument, line)
	case "on":
		match := promptPattern.FindStringSubmatch(argument)
		if match == nil {
			return fmt.Errorf("%q is not a prompt such as c1# or alice@login1$", argument)
		}
		p.defaultHosts, p.defaultUser, err = p.resolvePrompt(match)
		return err
	}

	if p.next == nil {
		p.next = &Step{}
	}
	switch name {
	case "fails":
		p.next.Fails = true
	case "retry":
		p.next.Retry = true
	case "varies":
		var pattern *regexp.Regexp
		pattern, err = regexp.Compile(argument)
		p.next.Varies = append(p.next.Varies, pattern)
	case "check":
		p.next.Action = Check
	case "skip":
		if argument == "" {
			return errors.New("skip needs a reason")
		}
		p.next.Action = Skip
		p.next.Text = argument
	case "append", "merge", "cron":
		hosts, path, _ := strings.Cut(argument, ":")
		if hosts == "" || (path == "") != (name == "cron") {
			return errors.New("append and merge take HOSTS:PATH, and cron takes HOSTS")
		}
		p.next.Action = Action(name)
		p.next.User = "root"
		p.next.Path = path
		p.next.Hosts, err = hostlist.Expand(hosts)
	default:
		return fmt.Errorf("unknown directive %q", name)
	}
	return err
}

func (p *parser) addBlock(language, content string, line int) error {
	var step Step
	if p.next != nil {
		step = *p.next
		p.next = nil
	}
	step.Line = line
	switch {
	case step.Action == Skip:
	case step.Action != "":
		step.Text = content
	case language == "console" && p.beginsWithPrompt(content):
		return p.addConsole(step, content)
	case language == "toml":
		step.Action = Check
		step.Text = content
	case language == "sh" && p.defaultHosts != nil:
		step.Action = Run
		step.Text = content
		step.Hosts = p.defaultHosts
		step.User = p.defaultUser
	default:
		step.Action = Unmarked
		step.Text = content
	}
	p.steps = append(p.steps, step)
	return nil
}

// beginsWithPrompt reports whether the first line of content has a prompt whose hosts are known.
func (p *parser) beginsWithPrompt(content string) bool {
	first, _, _ := strings.Cut(content, "\n")
	return promptPattern.MatchString(first) && (p.defaultHosts != nil || !strings.HasPrefix(first, "$"))
}

// addConsole adds a step for each command of a console block. The steps inherit the directives in
// template, except that only the last command is expected to fail.
func (p *parser) addConsole(template Step, content string) error {
	var commands []Step
	for i, line := range strings.Split(strings.TrimRight(content, "\n"), "\n") {
		if match := promptPattern.FindStringSubmatch(line); match != nil {
			hosts, user, err := p.resolvePrompt(match)
			if err != nil {
				return err
			}
			commands = append(commands, Step{
				Line:   template.Line + i,
				Action: Run,
				Text:   match[4],
				Hosts:  hosts,
				User:   user,
				Varies: template.Varies,
				Retry:  template.Retry,
			})
			continue
		}
		command := &commands[len(commands)-1]
		answer, isPrompt := strings.CutPrefix(line, "Token: ")
		switch {
		case strings.HasSuffix(command.Text, `\`):
			command.Text += "\n" + line
		case isPrompt && command.Output == nil:
			command.Input = answer
		default:
			command.Output = append(command.Output, line)
		}
	}
	commands[len(commands)-1].Fails = template.Fails
	p.steps = append(p.steps, commands...)
	return nil
}

// resolvePrompt returns the hosts and the user for a match of promptPattern.
func (p *parser) resolvePrompt(match []string) (hosts []string, user string, err error) {
	switch {
	case match[1] != "":
		hosts, err = hostlist.Expand(match[2])
		return hosts, match[1], err
	case match[3] != "":
		hosts, err = hostlist.Expand(match[3])
		return hosts, "root", err
	case p.defaultHosts == nil:
		return nil, "", errors.New(`the prompt "$" names no host: use c1# or alice@login1$, or the directive "on"`)
	}
	return p.defaultHosts, p.defaultUser, nil
}
