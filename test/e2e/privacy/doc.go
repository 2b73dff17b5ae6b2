// Package privacy tests that a job's secrets, ports and files are closed to other users and hosts. Its clusters trust
// hosts as a production cluster does, and its users are system accounts, so it needs root.
package privacy
