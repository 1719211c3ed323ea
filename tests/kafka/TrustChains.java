// Prints whether the trust manager that Kafka uses by default accepts each PEM file as a client's
// chain. The truststore is trusted.pem.

import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;

void main(String[] files) throws Exception {
    KeyStore store = KeyStore.getInstance("PKCS12");
    store.load(null, null);
    for (X509Certificate trusted : read("trusted.pem")) {
        store.setCertificateEntry("entry-" + store.size(), trusted);
    }
    TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
    factory.init(store);
    X509TrustManager manager = (X509TrustManager) factory.getTrustManagers()[0];
    for (String file : files) {
        try {
            manager.checkClientTrusted(read(file), "EC");
            IO.println("ok: " + file + ": accepted");
        } catch (CertificateException rejected) {
            IO.println("problem: " + file + ": " + rejected.getMessage());
        }
    }
}

X509Certificate[] read(String file) throws IOException, CertificateException {
    String text = Files.readString(Path.of(file));
    byte[] withoutKey = text.substring(text.indexOf("-----BEGIN CERTIFICATE")).getBytes();
    return CertificateFactory.getInstance("X.509")
        .generateCertificates(new ByteArrayInputStream(withoutKey))
        .toArray(X509Certificate[]::new);
}
