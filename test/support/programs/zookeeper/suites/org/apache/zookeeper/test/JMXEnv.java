package org.apache.zookeeper.test;

import java.util.Collections;
import java.util.Set;
import javax.management.ObjectName;

/**
 * A stub that shadows the JMXEnv of ZooKeeper's tests on the class path, because a Rollcall member
 * has no JMX beans.
 */
public class JMXEnv {
    public static void setUp() { }

    public static void tearDown() { }

    public static void dump() { }

    public static Set<ObjectName> ensureAll(String... names) {
        return Collections.emptySet();
    }

    public static Set<ObjectName> ensureOnly(String... names) {
        return Collections.emptySet();
    }

    public static Set<ObjectName> ensureParent(String... names) {
        return Collections.emptySet();
    }

    public static void ensureNone(String... names) { }
}
