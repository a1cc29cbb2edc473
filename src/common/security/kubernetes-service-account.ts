/** The credentials with which a process in a Kubernetes pod calls the API server. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { DirectRequest } from './direct-fetch.js';
import { createClientContext } from './tls/client-trust.js';

/**
 * The directory in which each pod finds its service account token and the API server's CA
 * certificate.
 */
export const SERVICE_ACCOUNT_DIR = '/var/run/secrets/kubernetes.io/serviceaccount';

/**
 * Reads the token and the CA certificate. Call it for each request, because Kubernetes rotates
 * both. If they are unreadable, it rejects with an error that begins with `hint`.
 */
export async function loadServiceAccountCredentials(
  serviceAccountDir: string,
  hint: string,
): Promise<Pick<DirectRequest, 'headers' | 'secureContext'>> {
  const readCredentialFile = async (name: string) => {
    const text = (await readFile(join(serviceAccountDir, name), 'utf8')).trim();
    // With an empty `ca`, Node.js would trust every public CA.
    if (text === '') throw new Error(`${join(serviceAccountDir, name)} is empty`);
    return text;
  };
  try {
    const [token, ca] = [await readCredentialFile('token'), await readCredentialFile('ca.crt')];
    const headers = { authorization: `Bearer ${token}` };
    return { headers, secureContext: createClientContext({ ca }) };
  } catch (error) {
    throw new Error(`${hint}: ${(error as Error).message}`);
  }
}
