package waybill.test;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.PostUpdate;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;

/** An order without a version, so that concurrent changes wait for each other instead of failing. */
@Entity
class Purchase {
    /** A transaction holds the row's lock from its UPDATE to its commit, so this is also the order of commits. */
    static final Queue<String> UPDATES = new ConcurrentLinkedQueue<>();

    @Id
    long id = 1;
    String note = "";

    @PostUpdate
    void updated() {
        UPDATES.add(note);
    }
}
