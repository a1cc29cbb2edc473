/**
 * Formats the actor of an audit entry, which combines the name that the client gave with its
 * authenticated identity.
 */

/** The actor that the web UI names when it changes a node, so that the old value is retained. */
export const UI_ACTOR = 'web-ui';

/**
 * Returns a short actor name: "ann" for "token:ann", and "root@vm" for "root@vm as ip:10.0.0.1".
 * It omits "web-ui" and "http", which only name the interface that a person has used.
 */
export function formatActor(actor: string): string {
  return actor
    .replace(new RegExp(`^(${UI_ACTOR}|http) as `), '')
    .replace(/^(.+) as (token:)?\1$/, '$1')
    .replace(/ as ip:\S+$/, '')
    .replace(/^(token|ip):/, '');
}
