// Package docs tests the code blocks of the documentation.
//
// Parse turns a Markdown page into steps. The tests with the build tag "full" run the steps on
// hosts that have the Debian packages installed. The other tests check that every block is either
// runnable or skipped for a stated reason. docs/internals/testing.md describes the markup.
package docs
