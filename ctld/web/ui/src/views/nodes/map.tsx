import { Page } from "../../components/layout";

export function NodesView() {
  return <Page title="Nodes" />;
}
