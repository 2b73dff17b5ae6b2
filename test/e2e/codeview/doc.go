// Package codeview tests how nodes show a job its snapshot, with real daemons and an ordinary user. The rules of the file system
// itself are tested in package noded/data/codeview.
package codeview
