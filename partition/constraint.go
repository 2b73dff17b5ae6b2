package partition

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// maxConstraint bounds the length of a constraint expression in bytes.
const maxConstraint = 4096

// Constraint is a parsed --constraint expression (sbatch(1)). The operators & and | apply from
// left to right without precedence, and parentheses group. One pair of brackets may hold either a
// matching OR, where all nodes must satisfy the same alternative, or node counts.
type Constraint struct {
	// Any lists the alternatives; all nodes of the job must satisfy the same one. A constraint
	// without brackets has exactly one.
	Any []Expr
	// Counts lists expressions that only a given number of the job's nodes must satisfy.
	Counts []FeatureCount
}

// FeatureCount is an expression that Count nodes of a job must satisfy, as in "gpu*2".
type FeatureCount struct {
	Expr  Expr
	Count int
}

// Expr is a boolean expression over node features. If Op is 0, it is the single feature Name; the
// empty name matches every node.
type Expr struct {
	Name string
	Op   byte // '&', '|' or 0
	Args []Expr
}

// FeatureError reports a constraint that is malformed or names a feature that no node has.
type FeatureError struct{ Text, Reason string }

// Error starts with Slurm's text for the same error.
func (e *FeatureError) Error() string {
	return fmt.Sprintf("Invalid feature specification: %q: %s", e.Text, e.Reason)
}

// ParseConstraint parses a --constraint expression. The empty string matches every node. Errors
// are of type *FeatureError.
func ParseConstraint(text string) (*Constraint, error) {
	if strings.TrimSpace(text) == "" {
		return &Constraint{Any: []Expr{{}}}, nil
	}
	if len(text) > maxConstraint {
		return nil, &FeatureError{text[:32] + "…", fmt.Sprintf("longer than %d bytes", maxConstraint)}
	}
	p := &constraintParser{text: text}
	f, problem := p.parseConstraint()
	if problem != "" {
		return nil, &FeatureError{text, problem}
	}
	return f, nil
}

type constraintParser struct {
	text  string
	pos   int
	depth int
}

// term is an operand with an optional node count, or a bracketed expression.
type term struct {
	expr  Expr
	count int
	set   *Constraint
}

func (p *constraintParser) peek() byte {
	for p.pos < len(p.text) && p.text[p.pos] == ' ' {
		p.pos++
	}
	if p.pos == len(p.text) {
		return 0
	}
	return p.text[p.pos]
}

// parseConstraint parses the whole text: a list of operands, at most one of them bracketed. Like
// all parser methods, it returns a description of the syntax error, or "".
func (p *constraintParser) parseConstraint() (*Constraint, string) {
	terms, ops, problem := p.parseList()
	if problem != "" {
		return nil, problem
	}
	if p.peek() != 0 {
		return nil, fmt.Sprintf("unexpected %q", p.text[p.pos:])
	}
	at := slices.IndexFunc(terms, func(t term) bool { return t.set != nil })
	if len(terms) == 1 && at < 0 && terms[0].count > 0 {
		return &Constraint{Any: []Expr{{}}, Counts: []FeatureCount{{terms[0].expr, terms[0].count}}}, ""
	}
	if slices.ContainsFunc(terms, func(t term) bool { return t.count > 0 }) {
		return nil, "multiple counts require brackets, as in [a*2&b*1]"
	}
	if at < 0 {
		return &Constraint{Any: []Expr{fold(terms, ops)}}, ""
	}
	return joinWithBrackets(terms, ops, at)
}

// joinWithBrackets combines the bracketed operand terms[at] with the other operands, which apply
// to all nodes.
func joinWithBrackets(terms []term, ops []byte, at int) (*Constraint, string) {
	f := terms[at].set
	if len(terms) == 1 {
		return f, ""
	}
	op := ops[0]
	if slices.ContainsFunc(ops, func(o byte) bool { return o != op }) || op == '|' && len(f.Counts) > 0 {
		return nil, "a bracketed expression can only be joined to other features with &"
	}
	others := slices.Delete(slices.Clone(terms), at, at+1)
	if slices.ContainsFunc(others, func(t term) bool { return t.set != nil }) {
		return nil, "only one pair of brackets is allowed"
	}
	rest := fold(others, ops[1:])
	if op == '|' {
		f.Any = append(f.Any, rest)
		return f, ""
	}
	for i, e := range f.Any {
		f.Any[i] = fold([]term{{expr: rest}, {expr: e}}, []byte{'&'})
	}
	return f, ""
}

// parseBrackets parses an expression in square brackets.
func (p *constraintParser) parseBrackets() (*Constraint, string) {
	p.pos++
	terms, ops, problem := p.parseList()
	if problem != "" {
		return nil, problem
	}
	if p.peek() != ']' {
		return nil, "missing closing bracket"
	}
	p.pos++
	if slices.ContainsFunc(terms, func(t term) bool { return t.set != nil }) {
		return nil, "only one pair of brackets is allowed"
	}
	if slices.ContainsFunc(terms, func(t term) bool { return t.count > 0 }) {
		return newCountedConstraint(terms, ops)
	}
	if slices.Contains(ops, '&') {
		return nil, "& inside brackets requires a count for each feature, as in [a*2&b*1]"
	}
	f := &Constraint{}
	for _, t := range terms {
		f.Any = append(f.Any, t.expr)
	}
	return f, ""
}

func newCountedConstraint(terms []term, ops []byte) (*Constraint, string) {
	if slices.Contains(ops, '|') {
		return nil, "counts can only be joined with &"
	}
	f := &Constraint{Any: []Expr{{}}}
	for _, t := range terms {
		if t.count == 0 {
			return nil, "& inside brackets requires a count for each feature, as in [a*2&b*1]"
		}
		f.Counts = append(f.Counts, FeatureCount{t.expr, t.count})
	}
	return f, ""
}

// parseList parses operands and the operators between them. A trailing operator is ignored, as in
// Slurm.
func (p *constraintParser) parseList() (terms []term, ops []byte, problem string) {
	for {
		t, problem := p.parseTerm()
		if problem != "" {
			return nil, nil, problem
		}
		terms = append(terms, t)
		op := p.peek()
		if op == ',' {
			op = '&'
		}
		if op != '&' && op != '|' {
			return terms, ops, ""
		}
		p.pos++
		if p.peek() == 0 && p.depth == 0 {
			return terms, ops, ""
		}
		ops = append(ops, op)
	}
}

func (p *constraintParser) parseTerm() (term, string) {
	var t term
	switch p.peek() {
	case '[':
		if p.depth > 0 {
			return t, "brackets cannot be inside parentheses"
		}
		var problem string
		t.set, problem = p.parseBrackets()
		return t, problem
	case '(':
		p.depth++
		if p.depth > 8 {
			return t, "parentheses are nested more than 8 deep"
		}
		p.pos++
		terms, ops, problem := p.parseList()
		if problem != "" {
			return t, problem
		}
		if p.peek() != ')' {
			return t, "missing closing parenthesis"
		}
		p.pos++
		p.depth--
		if slices.ContainsFunc(terms, func(t term) bool { return t.count > 0 }) {
			return t, "a count cannot be inside parentheses"
		}
		t.expr = fold(terms, ops)
	default:
		start := p.pos
		for p.pos < len(p.text) && !strings.ContainsRune("&|,*()[] ", rune(p.text[p.pos])) {
			p.pos++
		}
		t.expr.Name = p.text[start:p.pos]
		if t.expr.Name == "" {
			return t, "missing feature name"
		}
	}
	if p.peek() != '*' {
		return t, ""
	}
	p.pos++
	start := p.pos
	for p.pos < len(p.text) && p.text[p.pos] >= '0' && p.text[p.pos] <= '9' {
		p.pos++
	}
	n, err := strconv.Atoi(p.text[start:p.pos])
	if err != nil || n < 1 || n > 1<<20 {
		return t, "* must be followed by a number of nodes"
	}
	t.count = n
	return t, ""
}

// fold combines operands from left to right.
func fold(terms []term, ops []byte) Expr {
	e := terms[0].expr
	e.Args = slices.Clip(e.Args) // the operand may be shared, so the first append must copy
	for i, op := range ops {
		next := terms[i+1].expr
		if e.Op == 0 && e.Name == "" {
			e = next
			e.Args = slices.Clip(e.Args)
			continue
		}
		if e.Op == op {
			e.Args = append(e.Args, next)
			continue
		}
		e = Expr{Op: op, Args: []Expr{e, next}}
	}
	return e
}

// Matches reports whether a node with the given features satisfies the expression.
func (e *Expr) Matches(features []string) bool {
	switch e.Op {
	case '&':
		for i := range e.Args {
			if !e.Args[i].Matches(features) {
				return false
			}
		}
		return true
	case '|':
		for i := range e.Args {
			if e.Args[i].Matches(features) {
				return true
			}
		}
		return false
	}
	return e.Name == "" || slices.Contains(features, e.Name)
}

// Names returns the distinct feature names that the constraint mentions.
func (f *Constraint) Names() []string {
	var out []string
	var walk func(e *Expr)
	walk = func(e *Expr) {
		if e.Op == 0 && e.Name != "" && !slices.Contains(out, e.Name) {
			out = append(out, e.Name)
		}
		for i := range e.Args {
			walk(&e.Args[i])
		}
	}
	for i := range f.Any {
		walk(&f.Any[i])
	}
	for i := range f.Counts {
		walk(&f.Counts[i].Expr)
	}
	return out
}

// IsPerNode reports whether each node can be checked on its own, that is, the constraint has
// neither a matching OR nor counts.
func (f *Constraint) IsPerNode() bool { return len(f.Any) == 1 && len(f.Counts) == 0 }
