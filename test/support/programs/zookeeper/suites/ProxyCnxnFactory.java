import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Path;
import java.util.Collections;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZKUtil;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.server.ServerCnxn;
import org.apache.zookeeper.server.ServerCnxnFactory;
import org.apache.zookeeper.server.ZooKeeperServer;

/**
 * A ServerCnxnFactory for ZooKeeper's own test suite that proxies every connection to a Rollcall
 * member, at the HOST:PORT in the system property "rollcall.member". It proxies for as long as the test's
 * server would run. A server with a new data directory starts with an empty tree.
 */
public class ProxyCnxnFactory extends ServerCnxnFactory {
    private static final int SESSION_MS = 30_000;
    /**
     * The digest users of ZooKeeper's tests. Cleanup needs them, because they leave nodes that only
     * they may read.
     */
    private static final String[] USERS = {"ben:passwd", "pat:test", "user:test"};
    private static Path lastFolder;
    private final Set<Socket> sockets = ConcurrentHashMap.newKeySet();
    private InetSocketAddress address;
    private ServerSocket listener;

    @Override
    public void configure(InetSocketAddress wanted, int connections, int backlog, boolean secure) {
        address = wanted;
    }

    @Override
    public void startup(ZooKeeperServer server, boolean isStarted) throws IOException, InterruptedException {
        setZooKeeperServer(server);
        Path folder = server.getTxnLogFactory().getSnapDir().toPath();
        if (!folder.equals(lastFolder)) removeAll();
        lastFolder = folder;
        start();
    }

    private static void removeAll() throws InterruptedException {
        try (ZooKeeper client = new ZooKeeper(System.getProperty("rollcall.member"), SESSION_MS, event -> { })) {
            for (String user : USERS) client.addAuthInfo("digest", user.getBytes(UTF_8));
            for (String name : client.getChildren("/", false)) {
                if (!name.equals("zookeeper")) remove(client, "/" + name);
            }
        } catch (KeeperException | IOException error) {
            throw new IllegalStateException(error);
        }
    }

    private static void remove(ZooKeeper client, String path) throws InterruptedException, KeeperException {
        try {
            // Try a plain delete first, which needs no READ permission on the node.
            client.delete(path, -1);
        } catch (KeeperException.NotEmptyException error) {
            ZKUtil.deleteRecursive(client, path);
        }
    }

    @Override
    public void start() {
        try {
            listener = new ServerSocket();
            listener.setReuseAddress(true);
            listener.bind(address);
        } catch (IOException error) {
            throw new IllegalStateException(error);
        }
        run(() -> {
            while (true) join(listener.accept());
        });
    }

    private void join(Socket client) throws IOException {
        String[] hostAndPort = System.getProperty("rollcall.member").split(":");
        Socket member = new Socket(hostAndPort[0], Integer.parseInt(hostAndPort[1]));
        for (Socket one : new Socket[] {client, member}) {
            one.setTcpNoDelay(true);
            sockets.add(one);
        }
        run(() -> pass(client, member));
        run(() -> pass(member, client));
    }

    private void pass(Socket from, Socket to) throws IOException {
        InputStream input = from.getInputStream();
        byte[] bytes = new byte[65_536];
        for (int count = input.read(bytes); count >= 0; count = input.read(bytes)) {
            to.getOutputStream().write(bytes, 0, count);
        }
        // Forward the half-close. A client that sends a four-letter command closes its output
        // before it reads the response.
        to.shutdownOutput();
        sockets.remove(from);
    }

    private interface Work {
        void act() throws IOException;
    }

    /** Runs the task in a daemon thread until its socket is closed. */
    private static void run(Work work) {
        Thread thread = new Thread(() -> {
            try {
                work.act();
            } catch (IOException closed) {
                // Closing the socket is the normal way to stop the thread.
            }
        });
        thread.setDaemon(true);
        thread.start();
    }

    @Override
    public void shutdown() {
        try {
            if (listener != null) listener.close();
        } catch (IOException error) {
            throw new IllegalStateException(error);
        }
        closeAll(ServerCnxn.DisconnectReason.SERVER_SHUTDOWN);
    }

    @Override
    public void closeAll(ServerCnxn.DisconnectReason reason) {
        for (Socket socket : sockets) {
            try {
                socket.close();
            } catch (IOException error) {
                throw new IllegalStateException(error);
            }
        }
    }

    @Override
    public boolean closeSession(long session, ServerCnxn.DisconnectReason reason) {
        return false;
    }

    @Override
    public int getLocalPort() {
        return address.getPort();
    }

    @Override
    public InetSocketAddress getLocalAddress() {
        return address;
    }

    @Override
    public Iterable<ServerCnxn> getConnections() {
        return Collections.emptyList();
    }

    @Override
    public Iterable<Map<String, Object>> getAllConnectionInfo(boolean isBrief) {
        return Collections.emptyList();
    }

    @Override
    public int getMaxClientCnxnsPerHost() {
        return 0;
    }

    @Override
    public int getSocketListenBacklog() {
        return 0;
    }

    @Override
    public void setMaxClientCnxnsPerHost(int most) { }

    @Override
    public void reconfigure(InetSocketAddress other) { }

    @Override
    public void resetAllConnectionStats() { }

    @Override
    public void join() { }
}
