package store

import (
	"context"
	"io"
	"log"
	"log/slog"

	"github.com/hashicorp/go-hclog"
)

// raftLogger adapts slog to Raft's hclog.Logger. Raft's Info level maps to Debug, because the
// controller logs elections itself.
type raftLogger struct {
	log  *slog.Logger
	args []any
	name string
}

var _ hclog.Logger = raftLogger{}

func (l raftLogger) emit(level slog.Level, msg string, args []any) {
	l.log.Log(context.Background(), level, "raft: "+msg, args...)
}

func slogLevel(level hclog.Level) slog.Level {
	switch level {
	case hclog.Error:
		return slog.LevelError
	case hclog.Warn:
		return slog.LevelWarn
	case hclog.Info:
		return slog.LevelDebug
	default:
		return slog.LevelDebug - 4
	}
}

// Log implements hclog.Logger, as do all exported methods below.
func (l raftLogger) Log(level hclog.Level, msg string, args ...any) {
	l.emit(slogLevel(level), msg, args)
}

// Trace logs below slog's debug level.
func (l raftLogger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }

// Debug logs below slog's debug level.
func (l raftLogger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }

// Info logs at slog's debug level.
func (l raftLogger) Info(msg string, args ...any) { l.Log(hclog.Info, msg, args...) }

// Warn logs a warning.
func (l raftLogger) Warn(msg string, args ...any) { l.Log(hclog.Warn, msg, args...) }

// Error logs an error.
func (l raftLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l raftLogger) enabled(level hclog.Level) bool {
	return l.log.Enabled(context.Background(), slogLevel(level))
}

// IsTrace reports whether Trace output is enabled.
func (l raftLogger) IsTrace() bool { return l.enabled(hclog.Trace) }

// IsDebug reports whether Debug output is enabled.
func (l raftLogger) IsDebug() bool { return l.enabled(hclog.Debug) }

// IsInfo reports whether Info output is enabled.
func (l raftLogger) IsInfo() bool { return l.enabled(hclog.Info) }

// IsWarn reports whether Warn output is enabled.
func (l raftLogger) IsWarn() bool { return l.enabled(hclog.Warn) }

// IsError reports whether Error output is enabled.
func (l raftLogger) IsError() bool { return l.enabled(hclog.Error) }

// ImpliedArgs returns the attributes added by With.
func (l raftLogger) ImpliedArgs() []any { return l.args }

// With returns a logger that adds attributes to every line.
func (l raftLogger) With(args ...any) hclog.Logger {
	return raftLogger{log: l.log.With(args...), args: append(l.args[:len(l.args):len(l.args)], args...), name: l.name}
}

// Name returns the name of the Raft component that logs.
func (l raftLogger) Name() string { return l.name }

// Named returns a logger with name appended to its name.
func (l raftLogger) Named(name string) hclog.Logger { return l.ResetNamed(l.name + "." + name) }

// ResetNamed returns a logger with the given name.
func (l raftLogger) ResetNamed(name string) hclog.Logger {
	l.name = name
	return l
}

// SetLevel does nothing; the slog handler controls the level.
func (l raftLogger) SetLevel(hclog.Level) {}

// GetLevel returns Trace, leaving the filtering to the slog handler.
func (l raftLogger) GetLevel() hclog.Level { return hclog.Trace }

// StandardLogger returns a standard library logger that logs warnings.
func (l raftLogger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(l.log.Handler(), slog.LevelWarn)
}

// StandardWriter returns the writer behind StandardLogger.
func (l raftLogger) StandardWriter(o *hclog.StandardLoggerOptions) io.Writer {
	return l.StandardLogger(o).Writer()
}
