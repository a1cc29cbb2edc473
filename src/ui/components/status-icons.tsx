/**
 * Status icons. The shape conveys the state, and color only reinforces it. Each icon has a text
 * label next to it, so it is hidden from screen readers.
 */

const ICON_PATHS = {
  healthy: 'M3.5 8.5l3 3 6-7',
  broken: 'M4 4l8 8M12 4l-8 8',
  risk: 'M8 2.2L14.3 13.3H1.7zM8 6.6v3M8 11.4v.1',
  up: 'M8 8m-3.5 0a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0-7 0',
  starting: 'M8 3.5a4.5 4.5 0 1 1-4.5 4.5',
  draining: 'M3.5 8h9M9 4.5L12.5 8L9 11.5',
  down: 'M8 3v9M4 8.5L8 12.5L12 8.5',
  gone: 'M4 4l8 8M12 4l-8 8',
  suspect: 'M5.6 6a2.4 2.4 0 1 1 3.4 2.2c-.7.3-1 .8-1 1.6M8 12.4v.1',
  edit: 'M3 13l.7-3L10.5 3.2l2.3 2.3L6 12.3z',
  note: 'M8 7.5v4M8 4.6v.1M8 1.8a6.2 6.2 0 1 0 0 12.4a6.2 6.2 0 1 0 0-12.4',
  next: 'M6 3.5L10.5 8L6 12.5',
  folder: 'M1.8 12.8V3.2h4.4l1.5 1.9h6.5v7.7z',
  find: 'M7 2.5a4.5 4.5 0 1 0 0 9a4.5 4.5 0 1 0 0-9M10.4 10.4L14 14',
  copy: 'M5.5 5.5h7.5v8h-7.5zM3 10.5V2.5h7.5',
  close: 'M4 4l8 8M12 4l-8 8',
  more: 'M2.5 4.5h11M2.5 8h11M2.5 11.5h11',
  overview: 'M1.5 8.5h3l2-5 3 9 2-4h3',
  services: 'M2.5 4h2M2.5 8h2M2.5 12h2M6.5 4h7M6.5 8h7M6.5 12h7',
  hosts: 'M2 2.8h12v4.2H2zM2 9h12v4.2H2zM4.5 4.9h.1M4.5 11.1h.1',
  locks: 'M3.2 7.2h9.6v6.6H3.2zM5.3 7.2V5a2.7 2.7 0 0 1 5.4 0v2.2',
  idle: 'M8 8m-3.5 0a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0-7 0',
  stopped: 'M4.5 4.5h7v7h-7z',
  tree: 'M5.5 2.5C3 2.5 5 7 2.5 8C5 9 3 13.5 5.5 13.5M10.5 2.5C13 2.5 11 7 13.5 8C11 9 13 13.5 10.5 13.5',
  events: 'M8 4v4l2.8 1.8M8 1.8a6.2 6.2 0 1 0 0 12.4a6.2 6.2 0 1 0 0-12.4',
  cluster:
    'M8 2.2a1.8 1.8 0 1 0 0 3.6a1.8 1.8 0 1 0 0-3.6M3.6 10a1.8 1.8 0 1 0 0 3.6a1.8 1.8 0 1 0 0-3.6M12.4 10a1.8 1.8 0 1 0 0 3.6a1.8 1.8 0 1 0 0-3.6M7 5.6L4.6 10M9 5.6l2.4 4.4M5.6 11.8h4.8',
} as const;

export type IconName = keyof typeof ICON_PATHS;

export function Icon({ name }: { readonly name: IconName }) {
  return (
    <svg class={`icon icon-${name}`} width="16" height="16" viewBox="0 0 16 16" aria-hidden="true">
      <path d={ICON_PATHS[name]} />
    </svg>
  );
}
