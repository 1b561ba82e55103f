package waybill

import (
	"crypto/rand"
	"fmt"
	"time"
)

// UUIDv7 returns a new UUID of version 7 (RFC 9562) in lower case, for an event that has no natural number.
func UUIDv7() string {
	var random [10]byte
	if _, err := rand.Read(random[:]); err != nil {
		panic(fmt.Sprint("waybill: the system gives no random bytes: ", err))
	}
	random[0], random[2] = random[0]&0x0f|0x70, random[2]&0x3f|0x80 // the version and the variant
	now := time.Now().UnixMilli()
	return fmt.Sprintf("%08x-%04x-%x-%x-%x", now>>16, now&0xffff, random[:2], random[2:4], random[4:])
}
