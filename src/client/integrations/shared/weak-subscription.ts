/**
 * A subscription that does not keep its subscriber alive. An integration that is created for each
 * request is never closed, so its view would otherwise retain it. Its open sockets must reference it.
 */
import { runOutsideContext } from '../../../common/lib/async/async-context.js';
import type { Discovery, InstanceSet } from '../../index.js';

const finalizers = new FinalizationRegistry<Disposable>((it) => it[Symbol.dispose]());

/** `listener` must not reference the subscriber, other than through its argument. */
export function subscribeWeakly<T extends object>(
  discovery: Pick<Discovery, 'subscribe'>,
  subscriber: T,
  listener: (subscriber: T, instanceSet: InstanceSet) => void,
): Disposable {
  const reference = new WeakRef(subscriber);
  const onInstanceSet = (instanceSet: InstanceSet): void => {
    const target = reference.deref();
    if (target !== undefined) listener(target, instanceSet);
  };
  const subscription = runOutsideContext(() => discovery.subscribe(onInstanceSet));
  finalizers.register(subscriber, subscription);
  return subscription;
}
