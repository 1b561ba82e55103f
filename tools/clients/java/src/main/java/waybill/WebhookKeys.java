package waybill;

import java.nio.ByteBuffer;
import java.security.GeneralSecurityException;
import java.security.InvalidKeyException;
import java.security.KeyFactory;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.security.PublicKey;
import java.security.Signature;
import java.security.SignatureException;
import java.security.spec.X509EncodedKeySpec;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collection;
import java.util.HexFormat;
import java.util.List;
import java.util.stream.Stream;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;

/** Checks the signatures of Standard Webhooks. It never changes, so all threads can share one. */
final class WebhookKeys {
    private static final String HMAC = "HmacSHA256";
    private static final String ED25519 = "Ed25519";
    private static final int SHORTEST_SECRET = 24;
    private static final int PUBLIC_KEY_BYTES = 32;
    /** What RFC 8410 puts before the bytes of an Ed25519 public key. */
    private static final byte[] KEY_INFO = HexFormat.of().parseHex("302a300506032b6570032100");
    /** Each try is a pass over the body, which a stranger must not get without limit. */
    private static final int MOST_ED25519_TRIES = 8;

    private final List<SecretKeySpec> secrets = new ArrayList<>();
    private final List<PublicKey> publicKeys = new ArrayList<>();

    WebhookKeys(Collection<String> texts) {
        for (String text : texts.stream().map(String::strip).filter(line -> !line.isEmpty()).toList()) {
            byte[] bytes = decoded(text.substring(text.indexOf('_') + 1));
            if (text.startsWith("whsec_") && bytes.length >= SHORTEST_SECRET) {
                secrets.add(new SecretKeySpec(bytes, HMAC));
            } else if (text.startsWith("whpk_") && bytes.length == PUBLIC_KEY_BYTES) {
                publicKeys.add(publicKeyOf(bytes));
            } else {
                throw new IllegalArgumentException("a secret must be whsec_ and the base64 of at least 24 bytes,"
                        + " or whpk_ and that of an Ed25519 public key");
            }
        }
        if (secrets.isEmpty() && publicKeys.isEmpty()) {
            throw new IllegalArgumentException("there is no secret; give one, or use WebhookReceiver.unverified()");
        }
    }

    /** Tells whether an entry of the header signs the prefix followed by the body. */
    boolean verify(byte[] prefix, byte[] body, String header) {
        try {
            List<byte[]> codes = entries(header, "v1,").toList();
            for (SecretKeySpec secret : secrets) {
                Mac mac = Mac.getInstance(HMAC);
                mac.init(secret);
                mac.update(prefix);
                byte[] expected = mac.doFinal(body);
                if (codes.stream().anyMatch(code -> MessageDigest.isEqual(expected, code))) return true;
            }
            for (byte[] signature : entries(header, "v1a,").limit(MOST_ED25519_TRIES).toList()) {
                for (PublicKey key : publicKeys) {
                    if (isSigned(key, prefix, body, signature)) return true;
                }
            }
            return false;
        } catch (NoSuchAlgorithmException | InvalidKeyException error) {
            throw new IllegalStateException("this JVM cannot verify signatures", error);
        }
    }

    private static boolean isSigned(PublicKey key, byte[] prefix, byte[] body, byte[] signature)
            throws NoSuchAlgorithmException, InvalidKeyException {
        Signature verifier = Signature.getInstance(ED25519);
        verifier.initVerify(key);
        try {
            verifier.update(prefix);
            verifier.update(body);
            return verifier.verify(signature);
        } catch (SignatureException unreadable) {
            return false;
        }
    }

    private static PublicKey publicKeyOf(byte[] bytes) {
        byte[] encoded = ByteBuffer.allocate(KEY_INFO.length + bytes.length).put(KEY_INFO).put(bytes).array();
        try {
            PublicKey key = KeyFactory.getInstance(ED25519).generatePublic(new X509EncodedKeySpec(encoded));
            // Only this finds bytes that are no point of the curve.
            Signature.getInstance(ED25519).initVerify(key);
            return key;
        } catch (GeneralSecurityException error) {
            throw new IllegalArgumentException("a whpk_ key is no Ed25519 public key", error);
        }
    }

    private static Stream<byte[]> entries(String header, String version) {
        return Stream.of(header.split("\\s+")).filter(entry -> entry.startsWith(version))
                .map(entry -> decoded(entry.substring(version.length())));
    }

    /** Returns no bytes for a text that is not base64. */
    private static byte[] decoded(String base64) {
        try {
            return Base64.getDecoder().decode(base64);
        } catch (IllegalArgumentException unreadable) {
            return new byte[0];
        }
    }
}
