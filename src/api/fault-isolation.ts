/**
 * A fault of this program in what it does for one caller ends what it does for him, is said in the log, and goes no
 * further: neither to the member, which would stop, nor to other callers. What the core itself does wrong is
 * not contained.
 */

import type { Logger, Time } from '../lib/environment.js';
import { RollcallError } from '../model/errors.js';
import type { Attachment, AttachOptions, Service, Sink } from '../server/service.js';

/** Says it in the log; what callers are told. */
export type Fault = (error: unknown) => RollcallError;

/** What whoever serves callers is given. */
export interface CallContext {
  readonly service: Service;
  readonly fault: Fault;
  readonly ports: Time;
}

export interface CallSink extends Sink {
  fail(error: RollcallError): void;
}

/** `what`: has ended by it, for the log. */
export function faultsTo(logger: Logger, what = 'a call failed by an internal error'): Fault {
  return (error) => {
    const stack = error instanceof Error ? error.stack : String(error);
    logger.error({ event: 'call.failed', error: stack }, what);
    const text = 'internal error of this member: see its log';
    return new RollcallError('INTERNAL', text, { outcome: 'unknown' });
  };
}

/** As the service's own, but that what throws in the sink ends the sink. */
export function attachContained(
  { service, fault }: Pick<CallContext, 'service' | 'fault'>,
  options: AttachOptions,
  sink: CallSink,
): Attachment {
  return service.attach(options, {
    deliver: (batch) => {
      try {
        sink.deliver(batch);
      } catch (error) {
        sink.fail(fault(error));
      }
    },
    unsentBytes: () => sink.unsentBytes(),
  });
}
