/** Memoization. */

/**
 * Memoizes a function of an object. Results are cached in a WeakMap, so they live as long as the
 * object.
 */
export function memoizeWeak<Key extends object, Value>(
  compute: (key: Key) => Value,
): (key: Key) => Value {
  const cache = new WeakMap<Key, Value>();
  return (key) => {
    let value = cache.get(key);
    if (value === undefined) {
      value = compute(key);
      cache.set(key, value);
    }
    return value;
  };
}
