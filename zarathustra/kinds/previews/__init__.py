"""The parts of the portal's data preview that several kinds share."""
