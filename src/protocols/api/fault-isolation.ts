/**
 * Fault isolation: a bug that is triggered while serving one client is logged and fails only that
 * client's call. It neither stops the member nor affects other clients. Faults in the member's core
 * are not isolated.
 */

import type { Logger, Time } from '../../common/lib/environment.js';
import { RollcallError } from '../../common/model/errors.js';
import type { Attachment, AttachOptions, MemberApi, Sink } from '../../server/member/member-api.js';

/** Logs an unexpected error and returns the error to send to the client. */
export type FaultHandler = (error: unknown) => RollcallError;

/** The dependencies of code that serves client calls. */
export interface CallContext {
  readonly service: MemberApi;
  readonly onFault: FaultHandler;
  readonly deps: Time;
}

export interface CallSink extends Sink {
  fail(error: RollcallError): void;
}

/** Returns a handler that logs faults with `logMessage`, which should say what failed. */
export function createFaultHandler(
  logger: Logger,
  logMessage = 'a call failed with an internal error',
): FaultHandler {
  return (error) => {
    const stack = error instanceof Error ? error.stack : String(error);
    logger.error({ event: 'call.failed', error: stack }, logMessage);
    const text = 'internal error on this member: see its log';
    return new RollcallError('INTERNAL', text, { outcome: 'unknown' });
  };
}

/** Like `service.attach`, but an exception thrown by the sink fails only that sink. */
export function attachIsolated(
  { service, onFault }: Pick<CallContext, 'service' | 'onFault'>,
  options: AttachOptions,
  sink: CallSink,
): Attachment {
  return service.attach(options, {
    deliver: (batch) => {
      try {
        sink.deliver(batch);
      } catch (error) {
        sink.fail(onFault(error));
      }
    },
    unsentBytes: (measureNext) => sink.unsentBytes(measureNext),
  });
}
