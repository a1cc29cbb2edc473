/** The callers that give a rollout its evidence. They are busy only while one is in progress. */
import type { Call } from '../../../../src/agent/proxy/call.js';
import type { CallResult, Instance } from '../../../../src/client/index.js';
import { CALLER_HOSTS, type Operation } from '../scenario.js';
import { LATENCY_MS, SLOW_LATENCY_MS } from '../truth/timing.js';
import { addFixedPort, ignoreNoInstance, toEndpoint } from './callers.js';
import { Program } from './program.js';
import type { System } from './system.js';

const INTERVAL_MS = 500;
/** Enough for the 500 requests of a step at 25 % to be in one or two reports. */
const BATCH_SIZE = 100;
/** The time after which a caller aborts a request. It sets no timeout that Rollcall knows of. */
const PATIENCE_MS = 3_000;

interface Request {
  readonly instance: Instance;
  report(result: CallResult, latencyMs: number): void;
  abort(): void;
}

/** Begins a request. Returns false if there is no instance for it. */
type Sender = (onPick: (request: Request) => void) => boolean;

export function startLoad(system: System, { service, via }: Operation<'load'>): void {
  const { truth, world } = system;
  const versions = truth.getVersions(truth.getService(service));
  versions.loads.add(via);
  const send = (via === 'sdk' ? createSdkSender : createProxySender)(system, service);
  const complete = ({ instance, report, abort }: Request): void => {
    if (truth.locate(toEndpoint(instance)) !== truth) versions.failedOverAtMs = truth.nowMs();
    const response = truth.serve(toEndpoint(instance), truth.getService(service));
    if (response === 'timeout') world.schedule(PATIENCE_MS, abort);
    else if (response !== 'slow') report(response === 'ok' ? 'ok' : 'error', LATENCY_MS);
    else world.schedule(SLOW_LATENCY_MS, () => report('ok', SLOW_LATENCY_MS));
  };
  world.every(INTERVAL_MS, () => {
    const count = versions.rolloutInProgress?.weight ? BATCH_SIZE : 1;
    for (let i = 0; i < count; i++) if (!send(complete)) return;
  });
}

function createSdkSender({ cluster, truth }: System, service: string): Sender {
  const program = new Program(cluster, truth.hosts.get(CALLER_HOSTS[0]!)!, `load of ${service}`);
  const discovery = program.connect(() => undefined).discover(service);
  const abortError = AbortSignal.abort().reason;
  return (onPick) => {
    try {
      const pick = discovery.acquire();
      const abort = () => pick.reportError(abortError);
      onPick({ instance: pick.instance, report: (...result) => pick.report(...result), abort });
      return true;
    } catch (error) {
      ignoreNoInstance(error);
      return false;
    }
  };
}

function createProxySender(system: System, service: string): Sender {
  const host = system.truth.hosts.get(CALLER_HOSTS[1]!)!;
  const port = addFixedPort(system, host, { service });
  return (onPick) => {
    const report: Request['report'] = (...result) => {
      call!.report(...result);
      call!.end();
    };
    const abort = (): void => report(call!.classifyAbort(), PATIENCE_MS);
    const call: Call | undefined = system.agents.get(host)?.call(port, 'http', {
      onPick: (instance) => onPick({ instance, report, abort }),
      fail: () => call!.end(),
    });
    call?.start();
    return call?.instance !== undefined;
  };
}
