/**
 * Binds the services of the public API to their handlers, independently of the transport: sockets
 * in production, virtual time in the simulator.
 */
import { ACCESS } from '../../api/access.js';
import { CATALOG } from '../../api/catalog.js';
import { whenJudged } from '../../api/member.js';
import { SESSIONS } from '../../api/sessions.js';
import type { RollcallError } from '../../model/errors.js';
import { services } from '../../rpc/definitions.js';
import { named } from './auth-interceptor.js';
import { backup } from './backup.js';
import { clusterHandlers } from './cluster.js';
import type { GrpcContext } from './context.js';
import { HOT_TREE } from './fast-encoders.js';
import { partyOf } from './principal.js';
import {
  type AnyCall,
  type AnyHandler,
  contained,
  tolerant,
  wellFormed,
} from './recovery-interceptor.js';
import { hold, keptHandlers, setState } from './registration-handlers.js';
import { callStatus } from './status.js';
import { SessionStream } from './stream.js';
import { subscribe } from './subscription.js';
import { unaryHandlers } from './unary-calls.js';
import { watch } from './watch-encoder.js';

export interface Handled {
  /** The method definitions by name, with decoders that never throw. */
  readonly definition: object;
  readonly handlers: object;
}

export function handled(context: GrpcContext): readonly Handled[] {
  const { history, fault, metrics } = context;
  const handle = (service: keyof typeof services, handlers: object): Handled => {
    const entries = Object.entries(handlers) as [string, AnyHandler][];
    const told = entries.map(([method, handler]) => {
      const checked = wellFormed(handler, { name: `${service}/${method}`, metrics });
      return [method, history.told(named(contained(checked, fault), context))];
    });
    return { definition: tolerant(services[service]), handlers: Object.fromEntries(told) };
  };
  const begun = <Call>(begin: Begin<Call>) => streaming(context, begin);
  const tree = { ...unaryHandlers(context, 'Tree', HOT_TREE), Watch: begun(watch) };
  const sessions = {
    ...unaryHandlers(context, 'Sessions', SESSIONS),
    Stream: begun(SessionStream.begin),
  };
  const catalog = {
    ...unaryHandlers(context, 'Catalog', CATALOG),
    Subscribe: begun(subscribe),
    RegisterStream: begun(hold),
    SetState: setState(context),
    ...keptHandlers(context),
  };
  return [
    handle('Tree', tree),
    handle('Sessions', sessions),
    handle('Catalog', catalog),
    handle('Access', unaryHandlers(context, 'Access', ACCESS)),
    handle('Cluster', { ...clusterHandlers(context), Backup: begun(backup) }),
  ];
}

/**
 * Starts a streaming call, which then runs on its own. Returns an error if the call cannot start.
 */
type Begin<Call> = (context: GrpcContext, call: Call) => RollcallError | undefined;

/**
 * Creates a handler for a streaming call. A client without any role is rejected, since it could do
 * nothing with the stream.
 */
function streaming<Call>(context: GrpcContext, begin: Begin<Call>) {
  return (call: Call & AnyCall): void => {
    if (call.isOver) return;
    call.wait();
    whenJudged('anyRole', partyOf(call), context.service, (unwelcome) => {
      const problem = call.isOver ? undefined : (unwelcome ?? begin(context, call));
      if (problem !== undefined) call.emit('error', callStatus(problem));
      call.proceed();
    });
  };
}
