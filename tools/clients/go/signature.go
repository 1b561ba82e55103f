package waybill

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Refusal is the reason of a [RefusedError].
type Refusal string

const (
	// Unsigned means that a header of the signature is missing.
	Unsigned Refusal = "unsigned"
	// BadSignature means that the request was changed, or signed with none of the secrets.
	BadSignature Refusal = "bad_signature"
	// BadTime means that the signature is right, but its time is outside the tolerance.
	BadTime Refusal = "bad_time"
	// Malformed means that the request is not made of valid CloudEvents.
	Malformed Refusal = "malformed"
)

// RefusedError is the refusal of a request by [Receive]. Its text quotes neither the request nor a secret.
type RefusedError struct {
	Reason Refusal

	message string
}

func (e *RefusedError) Error() string { return "waybill: " + e.message }

// Status returns the HTTP status to answer with. It is 401, at which a relay waits and loses no event, except for
// a [Malformed] request, which gets 400.
func (e *RefusedError) Status() int {
	if e.Reason == Malformed {
		return 400
	}
	return 401
}

func malformed(message string) error { return &RefusedError{Malformed, message} }

const (
	shortestSecret  = 24 // bytes, as Standard Webhooks requires
	mostEd25519     = 8  // signatures of a request that are tried, since each costs a pass over the body
	timestampDigits = 12
)

// verify takes headers with names in lower case.
func (k keyring) verify(headers map[string]string, body []byte, options ReceiveOptions) error {
	id, timestamp, signatures := headers["webhook-id"], headers["webhook-timestamp"], headers["webhook-signature"]
	if id == "" || timestamp == "" || signatures == "" {
		return &RefusedError{Unsigned, "the request lacks webhook-id, webhook-timestamp or webhook-signature"}
	}
	if !k.signed(append([]byte(id+"."+timestamp+"."), body...), strings.Fields(signatures)) {
		return &RefusedError{BadSignature, "no signature matches; check the secrets, and pass the body as it came"}
	}
	now, tolerance := time.Now, 5*time.Minute
	if options.Now != nil {
		now = options.Now
	}
	if options.Tolerance != 0 {
		tolerance = options.Tolerance
	}
	seconds, err := strconv.ParseUint(timestamp, 10, 64)
	if err != nil || len(timestamp) > timestampDigits || now().Sub(time.Unix(int64(seconds), 0)).Abs() > tolerance {
		return &RefusedError{BadTime, fmt.Sprintf("webhook-timestamp is not within %v of the clock", tolerance)}
	}
	return nil
}

var validOrigin = regexp.MustCompile(`^[A-Za-z0-9._:/@-]{1,64}$`)

// signedOrigin reports whether the origin of a verified request is signed. Covering the request's signature keeps an
// origin from being moved to another request.
func (k keyring) signedOrigin(origin string, headers map[string]string) bool {
	return k.signed([]byte(origin+" "+headers["webhook-signature"]), strings.Fields(headers["waybill-origin-signature"]))
}

type keyring struct{ shared, public [][]byte }

func readKeys(secrets []string) (keys keyring, err error) {
	for i, secret := range secrets {
		prefix, encoded, _ := strings.Cut(strings.TrimSpace(secret), "_")
		switch key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "=")); {
		case strings.TrimSpace(secret) == "":
		case err == nil && prefix == "whsec" && len(key) >= shortestSecret:
			keys.shared = append(keys.shared, key)
		case err == nil && prefix == "whpk" && len(key) == ed25519.PublicKeySize:
			keys.public = append(keys.public, key)
		default:
			return keys, fmt.Errorf("waybill: secret %d must be whsec_ and the base64 of at least %d bytes, "+
				"or whpk_ and that of an Ed25519 public key", i+1, shortestSecret)
		}
	}
	if keys.shared == nil && keys.public == nil {
		err = errors.New("waybill: Receive needs Secrets, or else Unverified")
	}
	return keys, err
}

// signed reports whether one of the signatures was made of the content with one of the keys.
func (k keyring) signed(content []byte, signatures []string) bool {
	byVersion := map[string][][]byte{}
	for _, entry := range signatures {
		version, encoded, _ := strings.Cut(entry, ",")
		if signature, err := base64.StdEncoding.DecodeString(encoded); err == nil {
			byVersion[version] = append(byVersion[version], signature)
		}
	}
	for _, key := range k.shared {
		mac := hmac.New(sha256.New, key)
		mac.Write(content)
		wanted := mac.Sum(nil)
		for _, signature := range byVersion["v1"] {
			if hmac.Equal(signature, wanted) {
				return true
			}
		}
	}
	for _, key := range k.public {
		for i, signature := range byVersion["v1a"] {
			if i < mostEd25519 && ed25519.Verify(key, content, signature) {
				return true
			}
		}
	}
	return false
}
