/** Opens a URL in the user's browser. */
import { spawn } from 'node:child_process';

/**
 * Tries to open the URL in a browser, unless there is no display. The caller prints the URL in any
 * case.
 */
export function openBrowser(address: string): void {
  const { platform, env } = process;
  const command = getBrowserCommand(platform);
  if (platform === 'linux' && !env.DISPLAY && !env.WAYLAND_DISPLAY) return;
  const browserProcess = spawn(command[0]!, [...command.slice(1), address], {
    stdio: 'ignore',
    detached: true,
  });
  browserProcess.on('error', () => {});
  browserProcess.unref();
}

function getBrowserCommand(platform: NodeJS.Platform): readonly string[] {
  if (platform === 'darwin') return ['open'];
  return platform === 'win32' ? ['rundll32', 'url.dll,FileProtocolHandler'] : ['xdg-open'];
}
