package waybill;

/** Says that a request is not a valid delivery. The message quotes neither the request nor a secret. */
public final class RefusedRequestException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    private final Reason reason;

    /** Why a request is refused. */
    public enum Reason {
        /** A header of the signature is missing. */
        UNSIGNED,
        /** No secret gives the signature, so the request was changed or comes from someone else. */
        BAD_SIGNATURE,
        /** The signature is right, and its time is outside the tolerance. */
        BAD_TIME,
        /** The request holds no valid CloudEvents. */
        MALFORMED
    }

    RefusedRequestException(Reason reason, String message) {
        super(message);
        this.reason = reason;
    }

    static RefusedRequestException malformed(String message) {
        return new RefusedRequestException(Reason.MALFORMED, message);
    }

    /** Returns why the request is refused. */
    public Reason reason() {
        return reason;
    }

    /** Returns the HTTP status to answer with: 400 or 401. */
    public int status() {
        return reason == Reason.MALFORMED ? 400 : 401;
    }
}
