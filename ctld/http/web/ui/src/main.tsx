// Styles come first, so that the styles of the views can override them.
import "./tokens.css";
import "./base.css";
import "./components/components.css";

import { SearchX } from "lucide-preact";
import { render } from "preact";
import { LocationProvider, Route, Router } from "preact-iso/router";
import { Page } from "./components/layout";
import { Empty } from "./components/states";
import { Shell } from "./shell";
import { initTheme } from "./theme";
import { MessagesView } from "./views/account/messages";
import { IncidentView } from "./views/incidents/incident";
import { IncidentsView } from "./views/incidents/list";
import { JobView } from "./views/job/job";
import { RerunView } from "./views/job/rerun";
import { JobsView } from "./views/jobs/list";
import { SubmitView } from "./views/jobs/submit";
import { NodesView } from "./views/nodes/map";
import { NodeView } from "./views/nodes/node";
import { OverviewView } from "./views/overview/overview";
import { ScheduleView } from "./views/schedule/schedule";
import { ServicesView } from "./views/services/list";
import { ServiceView } from "./views/services/service";
import { RequireSession } from "./views/signin/signin";
import { TeamsView } from "./views/teams/teams";
import { UsageView } from "./views/usage/usage";

function NotFoundView() {
  return (
    <Page title="Page not found">
      <Empty icon={SearchX} title="There is no page at this address">
        <a href="/">Go to the overview</a>
      </Empty>
    </Page>
  );
}

function App() {
  return (
    <LocationProvider scope={/^\/(?!api\/|auth\/|metrics)/}>
      <RequireSession>
        <Shell>
          <Router>
            <Route path="/" component={OverviewView} />
            <Route path="/jobs" component={JobsView} />
            <Route path="/jobs/new" component={SubmitView} />
            <Route path="/jobs/:id" component={JobView} />
            <Route path="/jobs/:id/rerun" component={RerunView} />
            <Route path="/services" component={ServicesView} />
            <Route path="/services/:name" component={ServiceView} />
            <Route path="/schedule" component={ScheduleView} />
            <Route path="/nodes" component={NodesView} />
            <Route path="/nodes/:name" component={NodeView} />
            <Route path="/teams" component={TeamsView} />
            <Route path="/usage" component={UsageView} />
            <Route path="/incidents" component={IncidentsView} />
            <Route path="/incidents/:id" component={IncidentView} />
            <Route path="/messages" component={MessagesView} />
            <Route default component={NotFoundView} />
          </Router>
        </Shell>
      </RequireSession>
    </LocationProvider>
  );
}

initTheme();
render(<App />, document.getElementById("app")!);
