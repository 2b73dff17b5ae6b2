// Package lab tests the packages in a lab that is set up as the README says; see test/framework/lab.
package lab
