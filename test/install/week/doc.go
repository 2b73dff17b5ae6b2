// Package week plays a lab's first week on servers that are set up as the README says, with no file edited.
package week
