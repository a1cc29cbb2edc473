/** Runs the members of a system under a CPU limit, injects faults, and samples their CPU use. */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { limitCpu } from '../../support/fault-injection/cgroup.mjs';
import { end, until } from '../processes.mjs';
import { cpuSeconds } from '../usage.mjs';

const CPU_PERIOD_US = 50_000;
const READY_MS_MAX = 120_000;
/** The interval of readiness requests, which count against the member's limit. */
const READY_POLL_MS = 250;

export class LimitedCluster {
  /** Each member's CPU use in percent of its limit, for every second. */
  samples = [];
  /** The index of the sample in which a member was last signaled. */
  lastFaultIndex;
  #system;
  #millicores;
  /** The limited processes by PID. */
  #processes = new Map();
  #sampledAtMs = performance.now();
  #timer = setInterval(() => this.#sample(), 1000);
  #onSample;

  constructor(system, millicores) {
    this.#system = system;
    this.#millicores = millicores;
    for (const { pid } of system.members) this.#limit(pid);
  }

  async waitForSamples(count) {
    for (let i = 0; i < count; i++)
      await new Promise((resolve) => {
        this.#onSample = resolve;
      });
  }

  signal(member, signal) {
    this.lastFaultIndex = this.samples.length;
    this.#system.signal(member, signal);
  }

  /**
   * Restarts a member and resolves when it is ready. The limit applies once it listens, because the
   * limit is scaled down to the number of clients and the cost of loading the program is not.
   */
  async restart(member, signal) {
    this.lastFaultIndex = this.samples.length;
    await end(member.child, signal);
    const pid = this.#system.start(member);
    await until(() => isListening(member), `${member.name} listens`);
    this.#limit(pid);
    const isReady = () => sleep(READY_POLL_MS).then(() => this.#system.isReady(member));
    await until(isReady, `${member.name} serves`, READY_MS_MAX);
  }

  /** Stops sampling and lifts the limits. The cgroups are removed when this process exits. */
  close() {
    clearInterval(this.#timer);
    for (const { limit } of this.#processes.values()) limit.lift();
  }

  #limit(pid) {
    const limit = limitCpu(pid, this.#millicores / 1000, CPU_PERIOD_US);
    this.#processes.set(pid, { limit, seconds: cpuSeconds(pid) });
  }

  #sample() {
    const nowMs = performance.now();
    const allowedSeconds = ((nowMs - this.#sampledAtMs) * this.#millicores) / 1e6;
    this.#sampledAtMs = nowMs;
    const toPercent = ({ pid }) => (100 * this.#takeCpuSeconds(pid)) / allowedSeconds;
    this.samples.push(this.#system.members.map(toPercent));
    this.#onSample?.();
  }

  #takeCpuSeconds(pid) {
    const limited = this.#processes.get(pid);
    if (limited === undefined) return 0;
    const previous = limited.seconds;
    limited.seconds = cpuSeconds(pid) ?? previous;
    return limited.seconds - previous;
  }
}

function isListening({ address }) {
  const [host, port] = address.split(':');
  const socket = connect(Number(port), host);
  return new Promise((resolve) => {
    socket.on('connect', () => resolve(true)).on('error', () => resolve(false));
  }).finally(() => socket.destroy());
}
