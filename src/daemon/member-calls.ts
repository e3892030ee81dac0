/** Assembles the calls that the leader can make to a member over its worker's session. */
import type { RpcHandlers } from '../rpc/types.ts';
import type { NodeImages } from '../worker/images/node-images.ts';
import { withInventoryCalls } from './inventory-calls.ts';
import { withImageLookup } from './engine-lookup.ts';
import { withIdentityCalls } from '../membership/identity/duplicates.ts';
import { type DoctorParts, withDoctorCalls } from './member-doctor.ts';
import { withImageCalls } from './member-images.ts';
import type { MemberVolumes } from './member-volumes.ts';
import type { NodeOptions } from '../membership/options.ts';

interface CallParts {
  readonly nodeId: string;
  readonly options: NodeOptions;
  readonly images: NodeImages;
  readonly volumes: MemberVolumes;
  readonly doctorParts: () => DoctorParts;
  readonly onFatal: (error: Error) => void;
}

export function withSessionCalls(
  handlers: RpcHandlers,
  { nodeId, options, images, volumes, doctorParts, onFatal }: CallParts,
): RpcHandlers {
  const withImages = withImageLookup(withImageCalls(handlers, images), options.engineHost);
  const withInventory = withInventoryCalls(withImages, nodeId, options, volumes);
  return withIdentityCalls(withDoctorCalls(withInventory, doctorParts), nodeId, onFatal);
}
