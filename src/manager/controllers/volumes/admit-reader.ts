/** Answers a node that is asked for a volume's repository. */
import { SwarmdError } from '../../../base/errors.ts';
import { ADMIT_READER_METHOD } from '../../../model/volumes/steps.ts';
import type { NodeCall } from '../images/calls.ts';
import { mayRead } from './core/copies.ts';

export const volumeNodeCalls: Readonly<Record<string, NodeCall>> = {
  [ADMIT_READER_METHOD]({ view }, nodeId, params) {
    const { volumeId, reader } = (params ?? {}) as Readonly<Record<string, unknown>>;
    if (
      typeof volumeId !== 'string' ||
      typeof reader !== 'string' ||
      !mayRead(view, volumeId, nodeId, reader)
    )
      throw new SwarmdError('PERMISSION_DENIED', 'no operation copies this volume to that node');
    return null;
  },
};
