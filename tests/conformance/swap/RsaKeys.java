package swap;

import java.security.*;
import java.util.*;

/** Reuses RSA keys between tests, because each takes seconds. Within a test, all keys differ. */
public final class RsaKeys {
    private static final List<KeyPair> KEYS = new ArrayList<>();
    private static int used;

    public static synchronized KeyPair next() throws NoSuchAlgorithmException {
        if (used == KEYS.size()) {
            var generator = KeyPairGenerator.getInstance("RSA");
            generator.initialize(2048);
            KEYS.add(generator.generateKeyPair());
        }
        return KEYS.get(used++);
    }

    static synchronized void rewind() {
        used = 0;
    }
}
