/**
 * Builders for Grafana panels. Each takes only what differs between panels: title, description,
 * queries and unit. Panels are laid out in order, two per row unless a panel sets its width. All
 * functions are pure.
 */
const COLUMNS = 24;
/** The Prometheus data source that the user has selected in the dashboard. */
export const DATASOURCE = { type: 'prometheus', uid: '$datasource' };
const NO_THRESHOLDS = { mode: 'absolute', steps: [{ color: 'green', value: null }] };

/**
 * Returns a function that builds the PromQL `rate()` of a counter. `baseLabels` are the label
 * matchers for all its queries; `extraLabels` adds further matchers and must start with a comma.
 */
export function createRateQueryBuilder(baseLabels) {
  return (name, extraLabels = '') => `rate(${name}{${baseLabels}${extraLabels}}[$__rate_interval])`;
}

/** Builds Grafana color thresholds from [color, minimum value] pairs, in ascending order. */
export function thresholds(...levels) {
  const steps = levels.map(([color, value]) => ({ color, value: value ?? null }));
  return { mode: 'absolute', steps };
}

/**
 * Builds a panel that shows Prometheus data. `queries` is a list of [PromQL, legend] pairs. An
 * empty panel displays `noValue`, which says what that means or what the panel needs.
 */
function createQueryPanel(
  type,
  { title, description, queries, unit = 'short', levels = NO_THRESHOLDS, ...rest },
) {
  const targets = queries.map(([expr, legendFormat], i) => {
    const refId = String.fromCharCode(65 + i);
    return { datasource: DATASOURCE, refId, expr, legendFormat, ...rest.target };
  });
  const { width = 12, height = 8, options = {}, custom = {}, min, max, mappings = [] } = rest;
  const defaults = { unit, thresholds: levels, mappings, custom, min, max, noValue: rest.noValue };
  return {
    type,
    title,
    description,
    datasource: DATASOURCE,
    targets,
    options,
    fieldConfig: { defaults, overrides: [] },
    size: { w: width, h: height },
  };
}

/** Builds a time series panel. If `levels` is set, it draws a threshold line at each level. */
export function graph({ stacked = false, bars = false, ...panel }) {
  const custom = {
    drawStyle: bars ? 'bars' : 'line',
    fillOpacity: bars || stacked ? 60 : 8,
    lineWidth: 1,
    showPoints: 'never',
    spanNulls: false,
    stacking: { mode: stacked ? 'normal' : 'none' },
    thresholdsStyle: { mode: panel.levels === undefined ? 'off' : 'line' },
  };
  const options = {
    legend: { displayMode: 'list', placement: 'bottom', showLegend: true },
    tooltip: { mode: 'multi', sort: 'desc' },
  };
  return createQueryPanel('timeseries', { min: 0, ...panel, custom, options });
}

/**
 * Builds a stat panel, which shows the current value in large type. `valueLabels` maps numeric
 * values to display text.
 */
export function statPanel({ valueLabels = {}, ...panel }) {
  const texts = Object.entries(valueLabels).map(([value, text]) => [value, { text }]);
  const mappings =
    texts.length === 0 ? [] : [{ type: 'value', options: Object.fromEntries(texts) }];
  const reduceOptions = { calcs: ['lastNotNull'], fields: '', values: false };
  const options = { colorMode: 'background', graphMode: 'none', reduceOptions, textMode: 'auto' };
  return createQueryPanel('stat', { width: 6, height: 5, ...panel, mappings, options });
}

/** Builds a table panel of current values, with one row per series. */
export function table(panel) {
  const basePanel = createQueryPanel('table', {
    ...panel,
    target: { format: 'table', instant: true },
  });
  const hiddenColumns = {
    Time: true,
    __name__: true,
    job: true,
    Value: panel.hidesValue,
  };
  const organize = { id: 'organize', options: { excludeByName: hiddenColumns } };
  return { ...basePanel, options: { showHeader: true }, transformations: [organize] };
}

export function text({ title, markdown, width = 12, height = 8 }) {
  const options = { mode: 'markdown', content: markdown };
  return { type: 'text', title, options, size: { w: width, h: height } };
}

export function heading(title) {
  return { type: 'row', title, collapsed: false, panels: [], size: { w: COLUMNS, h: 1 } };
}

/** Assigns each panel its grid position, filling the dashboard row by row. */
export function layOutPanels(panels) {
  let [x, y, rowHeight] = [0, 0, 0];
  return panels.map(({ size, ...panel }, i) => {
    if (x + size.w > COLUMNS) {
      y += rowHeight;
      [x, rowHeight] = [0, 0];
    }
    const gridPos = { x, y, ...size };
    x += size.w;
    rowHeight = Math.max(rowHeight, size.h);
    return { id: i + 1, ...panel, gridPos };
  });
}
