// Package staging tests staging to and from object storage, with real daemons, rclone and an S3 server on the
// loopback interface. The tests need the tag full, and the programs that test/packages.sh installs.
package staging
