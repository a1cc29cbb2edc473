/** The servers whose registration lasts as long as a connection or a session. */

import type { Registration } from '../../../../src/client/index.js';
import { applySpecDefaults } from '../../../../src/common/catalog/registration-spec.js';
import {
  encodeInstance,
  instancePath,
  SERVICES_ROOT,
  servicePath,
} from '../../../../src/common/codec/instance.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { ZooKeeperClient } from '../../clients/zookeeper/client.js';
import { ACL } from '../../clients/zookeeper/request-mix.js';
import { getName, respondToCheck, type Server } from '../truth/servers.js';
import { CHECK_INTERVAL_MS, CHECK_TIMEOUT_MS, TIMEOUT_MS } from '../truth/timing.js';
import { MemberChoice } from './members.js';
import { waitForAbort } from './probes.js';
import { Program } from './program.js';
import type { Registrant, System } from './system.js';

const RETRY_MS = 500;
const PING_INTERVAL_MS = 1_000;
const EPHEMERAL_FLAG = 1;

export function getTags({ version, role }: Server): Record<string, string> {
  return { version: String(version), ...(role && { role }) };
}

export function getFields(server: Server) {
  const { service, id, host, port, weight } = server;
  return { service: service.name, id, address: host.address, port, weight, tags: getTags(server) };
}

/** What a running process does when its tags change, and when it leaves. */
type Handlers = Pick<Registrant, 'retag' | 'leave'>;

/** Runs `main` in a new process at each start. Without a check, a hang pauses that process. */
function createRegistrant(
  system: System,
  server: Server,
  main: (program: Program) => Handlers,
): Registrant {
  let running: { readonly program: Program; readonly handlers: Handlers } | undefined;
  return {
    start() {
      const program = new Program(system.cluster, server.host, getName(server));
      running = { program, handlers: main(program) };
    },
    retag: () => running?.program.process.run(running.handlers.retag),
    leave: () => running?.program.process.run(running.handlers.leave),
    setHung(isHung) {
      if (server.kind === 'session-check') return;
      if (isHung) running?.program.process.pause();
      else running?.program.process.resume();
    },
    exit(mode) {
      running?.program.exit(mode);
      running = undefined;
    },
  };
}

export function createSdkRegistrant(system: System, server: Server): Registrant {
  const probe = async ({ signal }: { readonly signal: AbortSignal }) => {
    const response = respondToCheck(server);
    return response === 'timeout' ? waitForAbort(signal) : response === 'ok';
  };
  const check = { id: 'health', probe, intervalMs: CHECK_INTERVAL_MS, timeoutMs: CHECK_TIMEOUT_MS };
  return createRegistrant(system, server, (program) => {
    const { service, port, ...fields } = getFields(server);
    const registration = program.connect(system.getToken(service)).register(service, port, {
      ...fields,
      sessionTimeoutMs: TIMEOUT_MS,
      retry: 'always',
      shutdownTimeoutMs: 0,
      checks: server.kind === 'session-check' ? [check] : [],
    });
    system.run.spawn(registration);
    // The SDK retries a change that it could not write in time.
    const change = (run: (registration: Registration) => Promise<unknown>) => () =>
      void registration.then(run).catch(() => {});
    return {
      retag: change((registered) => registered.set({ tags: getTags(server) })),
      leave: change((registered) => registered.shutdown()),
    };
  });
}

/** Calls `RegisterStream`, and again at the next member when the stream ends or a ping is lost. */
export function createStreamRegistrant(system: System, server: Server): Registrant {
  const { path, requestSerialize } = services.Catalog.RegisterStream;
  return createRegistrant(system, server, (program) => {
    const member = new MemberChoice(server.port);
    const caller = program.toCaller(system.getToken(server.service.name));
    let close = (): void => {};
    const open = (): void => {
      let isOpen = true;
      const reopen = (): void => {
        if (!isOpen) return;
        close();
        member.next();
        close = program.time.after(RETRY_MS, open);
      };
      const link = program.net.dial(caller, `${member.name}:1`, {
        connected() {},
        cut() {},
        lost: reopen,
      });
      const bytes = requestSerialize({
        ...getFields(server),
        takeover: true,
        sessionTimeoutMs: TIMEOUT_MS,
      });
      link.toMember(bytes.length, (end) => {
        end.begin(1, {
          path,
          timeoutMs: Number.POSITIVE_INFINITY,
          end: { message() {}, ended: reopen },
        });
        end.message(1, bytes);
        end.halfClose(1);
      });
      let wasAcked = link.pingMember();
      const stopPings = program.time.every(PING_INTERVAL_MS, () => {
        if (!wasAcked()) return reopen();
        wasAcked = link.pingMember();
      });
      // Until the close has arrived, the member's keepalive must treat the connection as open.
      const closeLink = () => link.toMember(0, () => link.closeByClient());
      // After a power loss, the member's pings get no response.
      program.onExit((mode) => mode === 'exit' && closeLink());
      close = () => {
        isOpen = false;
        stopPings();
        closeLink();
      };
    };
    open();
    return { retag: () => {}, leave: () => close() };
  });
}

/** Creates an ephemeral node in each new session, as Curator's service discovery does. */
export function createZooKeeperRegistrant(system: System, server: Server): Registrant {
  const { cluster, world } = system;
  return createRegistrant(system, server, (program) => {
    const client = new ZooKeeperClient({
      net: program.net,
      caller: program.toCaller(() => undefined),
      random: program.random,
      recorder: cluster.recorder.client(
        `${getName(server)} at ${world.nowMs()}`,
        () => cluster.history,
      ),
      nowMs: () => world.nowMs(),
      rate: 1,
      timeoutMs: TIMEOUT_MS,
      note: (text) => world.note(text),
    });
    program.onExit((mode) => client.die(mode));
    const spec = { ...applySpecDefaults(getFields(server)), registeredAt: world.wallMs() };
    const path = instancePath(spec.service, spec.id);
    const create = (node: string, data = '', flags = 0) =>
      ({ op: 'create', path: node, data, acl: ACL, flags }) as const;
    let registeredSession: number | undefined;
    const stop = program.time.every(RETRY_MS, () => {
      const { session } = client;
      if (session === undefined || session === registeredSession || client.pendingCount > 0) return;
      client.send([
        [create(SERVICES_ROOT), () => {}],
        [create(servicePath(spec.service)), () => {}],
        [
          create(path, Buffer.from(encodeInstance(spec)).toString(), EPHEMERAL_FLAG),
          (response) => {
            if (response?.code === 0) registeredSession = session;
          },
        ],
      ]);
    });
    const leave = (): void => {
      stop();
      if (client.session !== undefined)
        client.send([[{ op: 'delete', path, version: -1 }, () => {}]]);
    };
    return { retag: () => {}, leave };
  });
}
