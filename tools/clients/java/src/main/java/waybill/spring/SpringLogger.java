package waybill.spring;

import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.text.MessageFormat;
import java.util.ResourceBundle;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;

/** Logs where Spring does. The JDK's own logging is shut down beside the context, and would lose a stop's lines. */
record SpringLogger(Log target) implements Logger {
    static final Logger INSTANCE = new SpringLogger(LogFactory.getLog("waybill"));

    @Override
    public String getName() {
        return "waybill";
    }

    @Override
    public boolean isLoggable(Level level) {
        return true;
    }

    @Override
    public void log(Level level, ResourceBundle bundle, String message, Throwable failure) {
        switch (level) {
            case ERROR -> target.error(message, failure);
            case WARNING -> target.warn(message, failure);
            case INFO -> target.info(message, failure);
            default -> target.debug(message, failure);
        }
    }

    @Override
    public void log(Level level, ResourceBundle bundle, String format, Object... values) {
        log(level, bundle, values == null ? format : MessageFormat.format(format, values), (Throwable) null);
    }
}
