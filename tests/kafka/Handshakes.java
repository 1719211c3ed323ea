// Connects with Kafka's own TLS setup, once for each argument of the form FILE,PROTOCOL,ADDRESS.
//
// Each line of the output has two results for a client: from a server with the settings in
// controller.properties, which stands in for KRaft, and from the node. The node accepts a client
// only if it also authorises a request from Kafka's admin client.

import java.io.*;
import java.net.*;
import java.util.*;
import java.util.concurrent.*;
import javax.net.ssl.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;
import org.apache.kafka.common.utils.Utils;

public class Handshakes {
    /** An ApiVersions request of version 0. */
    static final byte[] REQUEST = {0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, -1, -1};
    static final String HOST = System.getProperty("host");
    static final int PORT = Integer.getInteger("port");

    public static void main(String[] arguments) throws Exception {
        InetAddress host = InetAddress.getByName("127.0.0.1");
        SSLServerSocket java = (SSLServerSocket) context(load("controller.properties"))
            .getServerSocketFactory().createServerSocket(0, 50, host);
        java.setNeedClientAuth(true);
        CompletableFuture.runAsync(() -> {
            while (true) {
                try (Socket socket = java.accept()) {
                    socket.getOutputStream().write(socket.getInputStream().readNBytes(REQUEST.length));
                } catch (IOException rejected) {
                    // The client reports it.
                }
            }
        });
        for (String argument : arguments) {
            String[] parts = argument.split(",");
            Properties properties = load(parts[0]);
            properties.put("ssl.enabled.protocols", parts[1]);
            SSLContext context = context(properties);
            boolean byJava = connects(context, parts, "127.0.0.1", java.getLocalPort());
            boolean byNode = connects(context, parts, HOST, PORT);
            if (byNode) {
                try (Admin admin = Admin.create(properties)) {
                    admin.describeMetadataQuorum().quorumInfo().get();
                }
            }
            System.out.println(argument + " " + byJava + " " + byNode);
        }
        Runtime.getRuntime().halt(0);
    }

    static Properties load(String file) throws IOException {
        Properties properties = new Properties();
        Utils.loadProps(file).forEach((key, value) ->
            properties.put(key.toString().replace("listener.name.controller.", ""), value));
        properties.put("bootstrap.controllers", HOST + ":" + PORT);
        return properties;
    }

    static SSLContext context(Properties properties) {
        DefaultSslEngineFactory factory = new DefaultSslEngineFactory();
        factory.configure(new AdminClientConfig(properties).values());
        return factory.sslContext();
    }

    static boolean connects(SSLContext context, String[] parts, String host, int port)
            throws IOException {
        String protocol = parts[1], from = parts[2];
        try (SSLSocket socket = (SSLSocket) context.getSocketFactory()
                .createSocket(host, port, InetAddress.getByName(from), 0)) {
            SSLParameters parameters = socket.getSSLParameters();
            parameters.setProtocols(new String[] {protocol});
            parameters.setEndpointIdentificationAlgorithm("HTTPS");
            socket.setSSLParameters(parameters);
            socket.setSoTimeout(120_000);
            socket.getOutputStream().write(REQUEST);
            return socket.getInputStream().read() >= 0;
        } catch (SSLException | SocketException rejected) {
            System.err.println(from + ": " + rejected);
            return false;
        }
    }
}
