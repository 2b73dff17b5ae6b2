// Package version defines Muster's version.
package version

// Number is the version of all programs and packages. The Makefile reads it from this line.
const Number = "0.1.0"
