package httpauth

import (
	"errors"
	"fmt"
	"strings"

	"muster/conf/settings"
)

const (
	emailClaim    = "email"
	verifiedClaim = "email_verified"
	googleIssuer  = "https://accounts.google.com"
)

// claimSet holds the claims of an ID token or of a UserInfo response.
type claimSet map[string]any

// text returns a claim, or "" unless it is a string.
func (c claimSet) text(name string) string {
	text, _ := c[name].(string)
	return text
}

// isTrue reports whether a claim is true. Some providers, such as Amazon Cognito, send booleans as strings.
func (c claimSet) isTrue(name string) bool { return c[name] == true || c[name] == "true" }

// isComplete reports whether c has all claims that decide who the user is. In the code flow, a provider may leave those
// of the scopes to UserInfo (OpenID Connect Core, section 5.4).
func (c claimSet) isComplete(cfg *settings.OIDC) bool {
	return c.text(cfg.UserClaim) != "" && (cfg.UserClaim != emailClaim || c[verifiedClaim] != nil)
}

// complete adds what an ID token lacks from the response of UserInfo, which is nil if the provider has none.
func (c claimSet) complete(cfg *settings.OIDC, info claimSet) error {
	own, other := c.text(cfg.UserClaim), info.text(cfg.UserClaim)
	switch {
	case info == nil:
		return nil
	case c.text("sub") == "" || info.text("sub") != c.text("sub"): // OpenID Connect Core, section 5.3.2
		return errors.New("the provider's UserInfo describes another user than its ID token: their sub claims differ")
	case other == "":
		return nil
	case own != "" && lowerDomain(own) != lowerDomain(other):
		return fmt.Errorf("the claim %q is %q in the ID token, but %q in UserInfo", cfg.UserClaim, own, other)
	}
	c[cfg.UserClaim] = other
	// A verification holds only for the address that came with it, and a denial always stands.
	if c[verifiedClaim] == nil || c.isTrue(verifiedClaim) {
		c[verifiedClaim] = info[verifiedClaim]
	}
	return nil
}

// userName returns the name that the configured claim vouches for.
func (c claimSet) userName(cfg *settings.OIDC) (string, error) {
	claim := c.text(cfg.UserClaim)
	folded := lowerDomain(claim)
	hasSuffix := strings.HasSuffix(claim, cfg.UserSuffix) || strings.HasSuffix(folded, lowerDomain(cfg.UserSuffix))
	switch {
	case claim == "" || hasSuffix && len(claim) == len(cfg.UserSuffix):
		return "", fmt.Errorf("the provider has sent no user name in the claim %q; check web.oidc_user_claim", cfg.UserClaim)
	case !hasSuffix:
		return "", fmt.Errorf("user %q does not end with %q", claim, cfg.UserSuffix)
	case cfg.UserClaim != emailClaim:
	case c[verifiedClaim] == nil:
		return "", fmt.Errorf("the provider does not say whether it has verified the address %q; set web.oidc_user_claim to a claim that users cannot edit, "+
			"such as upn for Entra ID", claim)
	case !c.isTrue(verifiedClaim):
		return "", fmt.Errorf("the provider has not verified the address %q", claim)
	case cfg.Issuer == googleIssuer && c.text("hd") == "" && !strings.HasSuffix(folded, "@gmail.com"):
		// Google verifies an address that it does not host only once, when the account is created.
		return "", fmt.Errorf("the address %q belongs to a personal Google account; sign in with the organization's Workspace account", claim)
	}
	return claim[:len(claim)-len(cfg.UserSuffix)], nil
}

// lowerDomain lowers the case of what follows the last @. It changes only ASCII letters, because Unicode's rules would
// equate different domains, such as one with the Kelvin sign and one with a k.
func lowerDomain(address string) string {
	at := strings.LastIndexByte(address, '@')
	if at < 0 {
		return address
	}
	text := []byte(address)
	for i := at; i < len(text); i++ {
		if 'A' <= text[i] && text[i] <= 'Z' {
			text[i] += 'a' - 'A'
		}
	}
	return string(text)
}
