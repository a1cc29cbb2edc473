/** How somebody is called who did something: members know him by what he showed, and by what his client said. */

/** "ann" of "token:ann", "root@vm" of "root@vm as ip:10.0.0.1" */
export function personOf(who: string): string {
  return who.replace(/ as ip:\S+$/, '').replace(/^(token|ip):/, '');
}
