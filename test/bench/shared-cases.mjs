/** Builds cases that report different figures of one measurement. */

/**
 * Returns one case for each metric. `measure` runs once for each system that is started, and a
 * metric's `select` picks the result of its case from what `measure` returned.
 */
export function sharedCases(measure, metrics) {
  const measurements = new WeakMap();
  const measureOnce = (context) => {
    const { system } = context;
    if (!measurements.has(system)) measurements.set(system, measure(context));
    return measurements.get(system);
  };
  return metrics.map(({ select, ...metric }) => ({
    better: 'lower',
    ...metric,
    measure,
    run: async (context) => select(await measureOnce(context)),
  }));
}
