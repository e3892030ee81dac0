/** Explains why an optional listener cannot use its address. */
import { errorMessage, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import { formatAddress, type HostPort } from '../../rpc/address.ts';
import { portOwner } from '../../system/port-owner.ts';

/** `subject` is what would be served, and `flag` sets its address. */
export async function listenError(
  subject: string,
  flag: string,
  { host, port }: HostPort,
  cause: unknown,
): Promise<SwarmdError> {
  const where = `${subject} cannot be served on ${formatAddress(host, port)}`;
  switch (systemErrorCode(cause)) {
    case 'EADDRINUSE': {
      const owner = (await portOwner(port)) ?? 'another process';
      return new SwarmdError(
        'PORT_IN_USE',
        `${where}: ${owner} listens there; stop it, or choose another port with ${flag}`,
        { cause },
      );
    }
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return new SwarmdError(
        'INVALID_ARGUMENT',
        `${where}: the address does not belong to this machine; choose another one with ${flag}`,
        { cause },
      );
    case 'EACCES':
      return new SwarmdError(
        'PERMISSION_DENIED',
        `${where}: ports below 1024 need root; choose a higher one`,
        {
          cause,
        },
      );
    default:
      return new SwarmdError('UNAVAILABLE', `${where}: ${errorMessage(cause)}`, { cause });
  }
}
