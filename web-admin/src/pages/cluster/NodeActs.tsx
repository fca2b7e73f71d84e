import { useNavigate } from "@tanstack/react-router";
import { NodeService, NodeState } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";

const { drainNode, resumeNode, forgetNode } = NodeService.method;

/** The action for a node's state. The keys close an open form when the state changes, instead of turning it into another form. */
export function NodeActs({ node, state, version }: { node: string; state: NodeState; version: bigint }) {
  const navigate = useNavigate();
  const common = { request: { node }, ifMatch: version };
  if (state === NodeState.JOINED)
    return (
      <Act
        key="drain"
        form={(close) => (
          <Change
            title={`Drain ${node}`}
            warning="The node hands over its work and accepts no new work, even after a restart."
            method={drainNode}
            action="Drain node"
            onClose={close}
            {...common}
          />
        )}
      >
        Drain
      </Act>
    );
  if (state === NodeState.DRAINING)
    return (
      <Act
        key="resume"
        form={(close) => (
          <Change title={`Resume ${node}`} method={resumeNode} action="Resume node" onClose={close} {...common} />
        )}
      >
        Resume
      </Act>
    );
  return (
    <Act
      key="forget"
      form={(close) => (
        <Change
          title={`Forget ${node}`}
          method={forgetNode}
          action="Forget node"
          onDone={() => navigate({ to: "/nodes" })}
          onClose={close}
          {...common}
        />
      )}
    >
      Forget
    </Act>
  );
}
