/**
 * Runs three ZooKeeper members on loopback for comparison, with the same disk, fsync and load
 * generators. Uses Debian's package, or the directory in ZOOKEEPER_JARS, which must hold a release
 * with all its dependencies.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { end, freePorts, removeTempDir, start, until } from '../processes.mjs';
import { startOrCleanUp } from './lifetime.mjs';

const { ZOOKEEPER_JARS: release } = process.env;
const JARS = release ?? '/usr/share/java';
/** Debian's jars list their dependencies in their manifests. slf4j-nop disables logging. */
const DEBIAN_JARS = ['zookeeper', 'slf4j-nop'].map((name) => join(JARS, `${name}.jar`));
const CLASS_PATH = release === undefined ? DEBIAN_JARS.join(':') : join(release, '*');
const MAIN = 'org.apache.zookeeper.server.quorum.QuorumPeerMain';
/** The heap size that ZooKeeper's own start script uses. */
const HEAP = '-Xmx1000m';
const STATUS_TIMEOUT_MS = 1_000;

/** Returns the installed ZooKeeper version. Throws an error that names what is missing. */
export function zooKeeperVersion() {
  try {
    execFileSync('java', ['-version'], { stdio: 'ignore' });
  } catch {
    throw new Error('java cannot be run (Debian: default-jre-headless)');
  }
  const missing = release === undefined ? DEBIAN_JARS.find((file) => !existsSync(file)) : undefined;
  if (missing !== undefined) throw new Error(`${missing} does not exist (Debian: zookeeper)`);
  const versions = readdirSync(JARS).map((name) => /^zookeeper-(\d+\.\d+\.\d+)\.jar$/.exec(name));
  const version = versions.find((match) => match !== null)?.[1];
  if (version === undefined) throw new Error(`there is no zookeeper-VERSION.jar in ${JARS}`);
  return version;
}

export async function startZooKeeper({ dir }) {
  const system = new ZooKeeper(dir, await planMembers(dir));
  return startOrCleanUp(system);
}

async function planMembers(dir) {
  const ports = await freePorts(9);
  const ids = [1, 2, 3];
  const peers = ids.map(
    (id, i) => `server.${id}=127.0.0.1:${ports[i * 3 + 1]}:${ports[i * 3 + 2]}`,
  );
  return ids.map((id, i) => {
    const port = ports[i * 3];
    const config = writeConfig({ dir: join(dir, `z${id}`), id, port, peers });
    return { name: `z${id}`, zooKeeperPort: port, config };
  });
}

/**
 * Writes a member's configuration, with the timing values from ZooKeeper's sample configuration.
 */
function writeConfig({ dir, id, port, peers }) {
  mkdirSync(dir);
  writeFileSync(join(dir, 'myid'), String(id));
  const lines = [
    'tickTime=2000',
    'initLimit=10',
    'syncLimit=5',
    'maxClientCnxns=0',
    'admin.enableServer=false',
    '4lw.commands.whitelist=srvr',
    `dataDir=${dir}`,
    `clientPort=${port}`,
    'clientPortAddress=127.0.0.1',
    ...peers,
  ];
  const file = join(dir, 'zoo.cfg');
  writeFileSync(file, `${lines.join('\n')}\n`);
  return file;
}

class ZooKeeper {
  name = 'zookeeper';
  #dir;
  #members;

  constructor(dir, plans) {
    this.#dir = dir;
    this.#members = plans.map((plan) => ({ ...plan, child: undefined }));
  }

  get members() {
    return this.#members.map((member) => ({ ...member, pid: member.child?.pid }));
  }

  async startAll() {
    for (const member of this.#members) this.#start(member);
    await this.leader();
  }

  /** Resolves with the leader once all members are serving. */
  async leader() {
    return until(async () => {
      const modes = await Promise.all(this.#members.map(getMode));
      return modes.every(Boolean) && this.members[modes.indexOf('leader')];
    }, 'ZooKeeper has a leader');
  }

  signal({ name }, signal) {
    this.#find(name).child.kill(signal);
  }

  async restart({ name }) {
    const member = this.#find(name);
    await end(member.child);
    this.#start(member);
    await this.leader();
  }

  async stop() {
    await Promise.all(this.#members.map(({ child }) => end(child)));
    removeTempDir(this.#dir);
  }

  #find(name) {
    return this.#members.find((member) => member.name === name);
  }

  #start(member) {
    const java = ['java', HEAP, '-cp', CLASS_PATH, MAIN, member.config];
    // ZooKeeper does not exit when its stdin closes, so have the kernel kill it when the parent
    // dies.
    member.child = start('setpriv', ['--pdeathsig', 'KILL', ...java], { detached: true });
  }
}

/**
 * Returns the member's role from a line like "Mode: follower", or undefined while it is not
 * serving.
 */
async function getMode({ zooKeeperPort, child }) {
  if (child.exitCode !== null) throw new Error(`a ZooKeeper member exited: ${child.errorText}`);
  return /^Mode: (\w+)/m.exec(await querySrvr(zooKeeperPort))?.[1];
}

function querySrvr(port) {
  return new Promise((resolve) => {
    let text = '';
    const socket = connect(port, '127.0.0.1', () => socket.write('srvr'));
    socket.setEncoding('utf8').on('data', (chunk) => {
      text += chunk;
    });
    socket.setTimeout(STATUS_TIMEOUT_MS, () => socket.destroy());
    socket.on('error', () => {});
    socket.on('close', () => resolve(text));
  });
}
