/**
 * Temporarily monkey-patches a method of a third-party object. Other code may patch it too, earlier
 * or later.
 */

type Method = (...args: unknown[]) => unknown;

/** Replacement for an intercepted method. `callOriginal` invokes the original method. */
type Interceptor = (callOriginal: Method, args: unknown[]) => unknown;

/** Monkey-patches a method of `target`. Returns a function that restores the original behavior. */
export function intercept(target: object, name: string, interceptor: Interceptor): () => void {
  const ownDescriptor = Object.getOwnPropertyDescriptor(target, name);
  const originalMethod = Reflect.get(target, name) as Method;
  let isRemoved = false;
  function method(this: unknown, ...args: unknown[]): unknown {
    const callOriginal: Method = (...forwardedArgs) =>
      Reflect.apply(originalMethod, this, forwardedArgs);
    return isRemoved ? callOriginal(...args) : interceptor(callOriginal, args);
  }
  const property = { value: method, configurable: true, writable: true };
  Object.defineProperty(target, name, {
    ...property,
    enumerable: ownDescriptor?.enumerable === true,
  });
  return () => {
    isRemoved = true;
    // Other code has patched the method on top of this patch. Restoring the original would remove
    // that patch too, so leave this one in place as a pass-through.
    if (Reflect.get(target, name) !== method) return;
    if (ownDescriptor === undefined) Reflect.deleteProperty(target, name);
    else Object.defineProperty(target, name, ownDescriptor);
  };
}
