// Package site tests the packages at a site with LDAP, SSSD, network mounts, logind and Lmod. Its tests
// need the build tag "full"; make test-site runs them.
package site
